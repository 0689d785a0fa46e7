package messageids

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// New returns a UUID, version 7 (RFC 9562, section 5.7): the time in milliseconds,
// then random bits.
func New(now time.Time) string {
	var u [16]byte
	rand.Read(u[6:]) // never fails
	binary.BigEndian.PutUint32(u[0:], uint32(now.UnixMilli()>>16))
	binary.BigEndian.PutUint16(u[4:], uint16(now.UnixMilli()))
	return format(u, 7)
}

// Derive returns a UUID, version 8 (RFC 9562, section 5.8), made from a hash of
// the parts.
func Derive(parts ...string) string {
	h := sha256.New()
	for _, p := range parts { // with their lengths, so that "a", "bc" and "ab", "c" differ
		h.Write(fmt.Appendf(nil, "%d:%s", len(p), p))
	}
	return format([16]byte(h.Sum(nil)[:16]), 8)
}

// Next returns the ID of the handler's next message of a kind. When the handler runs
// again and adds the same messages, each gets the same ID.
func (m *Memory) Next(kind ...string) string {
	if m.Seed != "" {
		kind = append(slices.Clip(kind), m.Seed)
	}
	number := m.nextNumber(Derive(kind...))
	return Derive(append(kind, strconv.Itoa(number))...)
}

func format(u [16]byte, version byte) string {
	u[6] = u[6]&0x0f | version<<4
	u[8] = u[8]&0x3f | 0x80
	x := hex.EncodeToString(u[:])
	return strings.Join([]string{x[:8], x[8:12], x[12:16], x[16:20], x[20:]}, "-")
}
