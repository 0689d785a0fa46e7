package claims

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"

	"github.com/yekbar-go/yekbar"
)

func ContentHash(m *yekbar.Message) string {
	return ShortHash(fmt.Sprintf("%q %q %q %s", m.Topic, m.Source, m.ID, m.Payload))
}

func ShortHash(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:12])
}
