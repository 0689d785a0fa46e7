package console

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"html/template"
	"slices"
	"strings"
	"sync"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/records/errorkind"
	"github.com/yekbar-go/yekbar/internal/records/errortext"
)

// This file names causes, on pages and in addresses.
//
// The ID of a cause is a hash of its error's words. Whoever has the ID, or may search by it, can
// test a guess at these words. So addresses carry the ID encrypted, as a token. The key comes from
// the random ID of the installation, which all consoles of a database share, and no page shows.

// causeName is the title of the cause with this reason and last error.
func (v *visit) causeName(heldAs, lastError string) template.HTML {
	name := template.HTML(escape(v.reason(heldAs)))
	words := errortext.Pattern(lastError)

	isOfWorker := slices.Contains([]string{yekbar.ReasonConflict, yekbar.ReasonCrash, yekbar.ReasonBeyond}, heldAs)
	switch {
	case words == "":
		return name
	case v.user.SeeData && isOfWorker:
		return name
	case v.user.SeeData:
		return pattern(words)
	}

	// Causes may have equal facts, or none. The beginning of the token tells them apart.
	if facts := errorkind.Stored(lastError); facts.Kind != "" {
		name = v.facts(facts)
	}
	return name + ` <span class="tag">` + v.t("cause {0}", v.causeToken(errortext.ID(words))[:6]) + "</span>"
}

func (v *visit) groupName(g *operate.Group) template.HTML {
	return v.causeName(g.HeldAs, g.Messages[0].Error)
}

// causeToken returns the encrypted ID of a cause, for an address.
func (v *visit) causeToken(id string) string {
	block := make([]byte, aes.BlockSize)
	copy(block, id)
	v.causeCipher().Encrypt(block, block)
	return hex.EncodeToString(block)
}

// askedCause returns the ID of the cause in the address, or "". A token of another database gives an
// ID that no cause has. Users with SeeData may also use an ID, as the commands print it. For the
// others, that sets v.wrong.
func (v *visit) askedCause() string {
	asked := v.query.Get("cause")
	block, err := hex.DecodeString(asked)
	if err == nil && len(block) == aes.BlockSize {
		v.causeCipher().Decrypt(block, block)
		return strings.TrimRight(string(block), "\x00")
	}

	if asked != "" && !v.user.SeeData {
		v.wrong = v.forbidden(tr("search errors"))
		return ""
	}
	return asked
}

func (v *visit) causeCipher() cipher.Block {
	secret := processSecret()
	if id := v.installation.Load(); id != nil && *id != "" {
		secret = *id
	}

	key := sha256.Sum256([]byte("the causes of the console " + secret))
	block, _ := aes.NewCipher(key[:]) // the key has a valid length
	return block
}

// processSecret serves where the installation's ID is not known, as with a store in memory.
var processSecret = sync.OnceValue(rand.Text)

// readInstallation reads the ID of the installation, unless that is known. The pages work without
// it, and the next call tries again.
func (c *console) readInstallation(ctx context.Context) {
	if c.installation.Load() != nil {
		return
	}
	if id, err := c.op.Installation(ctx); err == nil {
		c.installation.Store(&id)
	}
}
