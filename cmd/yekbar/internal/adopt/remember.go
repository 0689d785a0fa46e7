package adopt

import (
	"context"
	"fmt"
	"iter"
	"time"

	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/database"
	"github.com/yekbar-go/yekbar/internal/storage/settings"
)

// remembering stores whether rows have a source, before the first of each kind is claimed.
// A worker compares its first message with that.
func (i *Import) remembering(ctx context.Context, rows iter.Seq2[Row, error]) iter.Seq2[Row, error] {
	return func(yield func(Row, error) bool) {
		stored := map[bool]bool{}
		for row, err := range rows {
			if hasSource := row.Source != ""; err == nil && row.Unfit == "" && row.ID != "" && !i.DryRun && !stored[hasSource] {
				stored[hasSource] = true
				err = database.BackendOf(i.Store).ChangeSettings(ctx, i.Consumer, func(s *settings.Settings, _ time.Time) {
					s.Import = settings.Import{WithSource: s.Import.WithSource || hasSource, WithoutSource: s.Import.WithoutSource || !hasSource}
				})
			}
			if !yield(row, err) {
				return
			}
		}
	}
}

// scopeNote says if the consumer's workers would not find imported claims.
func (i *Import) scopeNote(ctx context.Context) (notes []string, err error) {
	all, _, err := database.BackendOf(i.Store).ReadSettings(ctx)
	if scope := all[i.Consumer].Scope; scope == settings.TopicScope || scope == settings.OwnScope {
		notes = append(notes, fmt.Sprintf("imported claims have no scope, but the workers of %q have a Config.Scope. They won't find these claims, and will refuse their next start: use ScopeGlobal", i.Consumer))
	}
	return notes, err
}
