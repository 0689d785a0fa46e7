package settings

import (
	"fmt"
	"strings"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
)

// This file compares a worker's claim keys with imported claims.

const hasScope = "the imported claims have no scope, but Config.Scope adds one. Use ScopeGlobal"

// Compare says how the claim key of a message disagrees with the imported claims, or "".
// A key that is missing or hashed tells nothing.
func (i Import) Compare(key string) (mismatch string, tells bool) {
	switch scope, source, _ := yekbar.SplitIdentity(key); {
	case key == "" || strings.HasPrefix(key, messageids.HashPrefix):
		return "", false
	case scope != "":
		mismatch = hasScope
	case source != "" && !i.WithSource:
		mismatch = "the imported claims have no CloudEvents source, but the first message has one. Import again with --source-column, or set a Config.ID that returns no source"
	case source == "" && !i.WithoutSource:
		mismatch = "the imported claims have a CloudEvents source, but the first message has none. Import again without --source-column, or set a Config.ID that returns the source"
	}
	return mismatch, true
}

// ImportRefusal is the error of a worker that would not find the imported claims.
func ImportRefusal(consumer, mismatch string) error {
	return fmt.Errorf("imported messages would take effect again: %s. If none of them can come again, run: %s", mismatch, ConfirmCommand(consumer))
}
