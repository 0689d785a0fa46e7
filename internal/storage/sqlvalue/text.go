package sqlvalue

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/yekbar-go/yekbar"
)

const base64Prefix = "base64:"

// EncodeText returns s in a form that fits into a text column of every database.
// Most strings stay as they are. A string that is not UTF-8, contains NUL, or
// begins with "base64:" becomes "base64:" and its bytes in base64 (RFC 4648).
// Different strings always stay different.
func EncodeText(s string) string {
	if utf8.ValidString(s) && strings.IndexByte(s, 0) < 0 && !strings.HasPrefix(s, base64Prefix) {
		return s
	}
	return base64Prefix + base64.StdEncoding.EncodeToString([]byte(s))
}

// DecodeText undoes EncodeText.
func DecodeText(s string) (string, error) {
	b64, ok := strings.CutPrefix(s, base64Prefix)
	if !ok {
		return s, nil
	}
	b, err := base64.StdEncoding.Strict().DecodeString(b64)
	if err != nil {
		return "", fmt.Errorf("yekbar: stored text %.40q: %w", s, err)
	}
	return string(b), nil
}

// HashKey returns the first 16 bytes of an ordering key's SHA-256. The column
// held_messages.key_hash has it in place of the key, which can be of any length.
func HashKey(orderingKey string) []byte {
	sum := sha256.Sum256([]byte(orderingKey))
	return sum[:16]
}

// HashKeyOrNil is HashKey for outbox_messages.key_hash. It returns nil if there
// is no ordering key: such a message never waits for another.
func HashKeyOrNil(orderingKey string) []byte {
	if orderingKey == "" {
		return nil
	}
	return HashKey(orderingKey)
}

// EncodeHeader returns h as a JSON array of [name, value], in the same order.
// Names and values are encoded with EncodeText.
func EncodeHeader(h yekbar.Header) string {
	pairs := make([][2]string, len(h))
	for i, f := range h {
		pairs[i] = [2]string{EncodeText(f.Name), EncodeText(string(f.Value))}
	}
	return EncodeJSON(pairs)
}

// DecodeHeader undoes EncodeHeader. It returns nil if there are no headers.
func DecodeHeader(s string) (yekbar.Header, error) {
	if s == "[]" { // saves the JSON decoder in a relay's most frequent case
		return nil, nil
	}
	var pairs [][2]string
	if err := json.Unmarshal([]byte(s), &pairs); err != nil {
		return nil, fmt.Errorf("yekbar: stored headers: %w", err)
	}
	var h yekbar.Header
	for _, p := range pairs {
		name, err := DecodeText(p[0])
		if err != nil {
			return nil, err
		}
		value, err := DecodeText(p[1])
		if err != nil {
			return nil, err
		}
		h.Add(name, value)
	}
	return h, nil
}

// EncodeTime returns a producer's time as RFC 3339. It returns nil if there is
// none, or if RFC 3339 can't express it: a year with five digits, which
// CloudEvents doesn't allow either. A time whose zone has an offset with
// seconds is written in UTC.
func EncodeTime(t time.Time) *string {
	if _, offset := t.Zone(); offset%60 != 0 {
		t = t.UTC()
	}
	if t.IsZero() || t.Year() < 0 || t.Year() > 9999 {
		return nil
	}
	s := t.Format(time.RFC3339Nano)
	return &s
}

// DecodeTime undoes EncodeTime. If somebody else has written a text that can't be
// read, it returns the zero time: losing the time is better than losing the
// message.
func DecodeTime(s *string) time.Time {
	if s == nil {
		return time.Time{}
	}
	t, err := time.Parse(time.RFC3339Nano, *s)
	if err != nil {
		return time.Time{}
	}
	return t
}

// DecodeMessage decodes the texts of a message that was read from its columns,
// and sets its Time and Header. The error lists the texts that can't be
// decoded. They stay as they are stored.
func DecodeMessage(m *yekbar.Message, eventTime *string, header string) error {
	var errs []error
	for _, text := range []*string{&m.Topic, &m.OrderingKey, &m.ID, &m.Source, &m.Type, &m.Subject} {
		decoded, err := DecodeText(*text)
		if err != nil {
			errs = append(errs, err)
			continue
		}
		*text = decoded
	}
	m.Time = DecodeTime(eventTime)
	var err error
	m.Header, err = DecodeHeader(header)
	return errors.Join(append(errs, err)...)
}

// EncodeErrors returns error texts as a JSON array. Bytes that are not UTF-8 are
// replaced with U+FFFD, because the texts are only for people.
func EncodeErrors(errs []string) string {
	if errs == nil {
		errs = []string{}
	}
	return EncodeJSON(errs)
}

// DecodeErrors undoes EncodeErrors. It returns nil if there are no errors.
func DecodeErrors(s string) ([]string, error) {
	var errs []string
	if err := json.Unmarshal([]byte(s), &errs); err != nil {
		return nil, fmt.Errorf("yekbar: stored errors: %w", err)
	}
	if len(errs) == 0 {
		return nil, nil
	}
	return errs, nil
}

// EncodeJSON keeps <, > and & readable. v must consist of strings, numbers and lists of them, so
// that it can't fail.
func EncodeJSON(v any) string {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	if err := e.Encode(v); err != nil {
		panic(err)
	}
	return strings.TrimSuffix(b.String(), "\n")
}
