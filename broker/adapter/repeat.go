package adapter

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar"
)

// traceHeaders are those of W3C Trace Context and Baggage. They change when a request is repeated.
var traceHeaders = []string{"traceparent", "tracestate", "baggage"}

// RepeatID returns the ID for a broker that drops repeated messages: 32 hexadecimal digits, or ""
// if m has no valid identity.
//
// The broker tells nobody what it has dropped. So two messages have the same RepeatID only if they
// are equal in all but their time and their trace. Another message with the same m.ID reaches its
// consumer, which can report the conflict. So does a message with another m.Resend.
func RepeatID(m *yekbar.Message) string {
	identity, err := m.Identity()
	if err != nil {
		return ""
	}

	parts := []string{identity, m.Resend, m.Topic, m.Type, m.Subject, m.OrderingKey, string(m.Fingerprint())}

	// Headers that were copied from a map have another order each time.
	header := slices.Clone(m.Header)
	slices.SortStableFunc(header, func(a, b yekbar.HeaderField) int { return strings.Compare(a.Name, b.Name) })
	for _, f := range header {
		if !slices.Contains(traceHeaders, strings.ToLower(f.Name)) {
			parts = append(parts, f.Name, string(f.Value))
		}
	}

	var text []byte
	for _, part := range parts { // with their lengths, so that "a", "bc" and "ab", "c" differ
		text = fmt.Appendf(text, "%d:%s", len(part), part)
	}
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:16])
}
