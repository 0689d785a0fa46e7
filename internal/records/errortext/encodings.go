package errortext

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"io"
	"net/url"
	"slices"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/yekbar-go/yekbar/internal/text/jsonscan"
	"github.com/yekbar-go/yekbar/internal/text/plain"
)

// This file finds the values of a payload that is not plain JSON or plain text.

// maxEncodings is how many encodings may lie around each other, as with gzip in base64.
const maxEncodings = 3

// findEncoded looks for the values of a payload in any encoding.
func (s *search) findEncoded(payload []byte) {
	if s.encodings > maxEncodings {
		return
	}
	s.encodings++
	defer func() { s.encodings-- }()

	payload = jsonscan.Unframe(payload[:min(len(payload), maxSearched)])
	s.findPayload(payload)
	if decoded := decode(payload); decoded != nil {
		s.findEncoded(decoded)
		return
	}
	if isBinary(payload) {
		s.findInBinary(payload, s.encodings == 1 && isUnreadable(payload))
	}
}

var xmlEntities = strings.NewReplacer("&amp;", "&", "&lt;", "<", "&gt;", ">", "&quot;", `"`, "&apos;", "'", "&#39;", "'")

// decode removes one encoding from a payload. It returns nil if it knows of none.
func decode(payload []byte) []byte {
	if unzipped, err := gzip.NewReader(bytes.NewReader(payload)); err == nil {
		content, _ := io.ReadAll(io.LimitReader(unzipped, maxSearched)) // the payload may have been cut
		return content
	}
	if content := fromUTF16(payload); content != nil {
		return content
	}
	if isBinary(payload) {
		return nil
	}
	if !utf8.Valid(payload) {
		return fromLatin1(payload)
	}
	if json.Valid(payload) {
		return nil
	}

	text := string(payload)
	if content := fromBase64(text); content != nil {
		return content
	}
	if form, err := url.QueryUnescape(text); err == nil && form != text {
		return []byte(form)
	}
	if unescaped := xmlEntities.Replace(text); unescaped != text {
		return []byte(unescaped)
	}
	return nil
}

// fromBase64 returns nil unless text is base64.
func fromBase64(text string) []byte {
	const shortest = 8
	if content, err := base64.StdEncoding.DecodeString(text); err == nil && len(text) >= shortest {
		return content
	}
	return nil
}

func fromLatin1(payload []byte) (text []byte) {
	for _, b := range payload {
		text = utf8.AppendRune(text, rune(b))
	}
	return text
}

// fromUTF16 returns nil unless the payload is UTF-16.
func fromUTF16(payload []byte) []byte {
	order := jsonscan.UTF16Order(payload)
	if order == nil {
		return nil
	}

	units := make([]uint16, len(payload)/2)
	for i := range units {
		units[i] = order.Uint16(payload[2*i:])
	}
	return []byte(string(utf16.Decode(units)))
}

// isBinary reports whether a payload is no text. In protobuf, MessagePack and CBOR, all bytes
// after the first one can look like text.
func isBinary(payload []byte) bool {
	first, _ := utf8.DecodeRune(payload)
	isControl := func(b byte) bool { return b < ' ' && b != '\t' && b != '\n' && b != '\r' }
	return first == utf8.RuneError || slices.ContainsFunc(payload, isControl) || isProtobuf(payload)
}

// isUnreadable reports whether a binary payload looks compressed or encrypted.
func isUnreadable(payload []byte) bool {
	const zstd, lz4, snappy, zlib = "\x28\xb5\x2f\xfd", "\x04\x22\x4d\x18", "\xff\x06\x00\x00", "\x78\x9c"
	for _, magic := range []string{zstd, lz4, snappy, zlib} {
		if bytes.HasPrefix(payload, []byte(magic)) {
			return true
		}
	}

	// About 43 of 100 random bytes are not valid in UTF-8.
	invalid := len(payload) - len(bytes.ToValidUTF8(payload, nil))
	return len(payload) >= 24 && invalid > len(payload)/4 && !isProtobuf(payload)
}

// isProtobuf reports whether a payload is a sequence of fields in protobuf's wire format.
func isProtobuf(payload []byte) bool {
	const varint, fixed64, delimited, fixed32 = 0, 1, 2, 5

	for len(payload) > 0 {
		tag, tagSize := binary.Uvarint(payload)
		if tagSize <= 0 {
			return false
		}
		payload = payload[tagSize:]

		length, size := binary.Uvarint(payload)
		switch kind := tag & 7; {
		case kind == varint:
		case kind == fixed64:
			size = 8
		case kind == fixed32:
			size = 4
		case kind == delimited && length < maxSearched:
			size += int(length)
		default:
			return false
		}
		if size <= 0 || size > len(payload) {
			return false
		}
		payload = payload[size:]
	}
	return true
}

// findInBinary looks for each word of the error in the payload. Without a schema, nobody knows
// where a value of a binary payload ends, or what its field is called. If the payload is
// unreadable, any word may be in it.
func (s *search) findInBinary(payload []byte, unreadable bool) {
	for begin := 0; begin < len(s.text); {
		end, _ := tokenEnd(s.text, begin)
		if end == begin {
			_, size := utf8.DecodeRuneInString(s.text[begin:])
			begin += size
			continue
		}

		word := plain.Span{Begin: begin, End: end}
		begin = end
		if isKnownWord(s.text[word.Begin:word.End]) || s.isCovered(word) || !s.standsAlone(word) {
			continue
		}
		if s.occursIn(payload, word) || (unreadable && s.mayBeValue(word)) {
			s.found = append(s.found, word)
		}
	}
}

// mayBeValue reports whether a word stands where a value could: behind the name of a step, or in a
// short last step, as in "unknown colour: dark teal".
func (s *search) mayBeValue(word plain.Span) bool {
	stepAt, by := s.stepOf(word.Begin)
	isShortLastStep := by == programmer && stepAt > 0 && strings.Count(s.text[stepAt:], " ") < 3
	return isShortLastStep || s.isData("", word)
}

// occursIn reports whether a binary payload has a word of the error as a value, or in a text.
func (s *search) occursIn(payload []byte, at plain.Span) bool {
	word := []byte(s.text[at.Begin:at.End])
	isCommon := len(word) < 3 || isFiller(string(word))
	withNextWords := []byte(s.text[at.Begin:min(len(s.text), at.End+8)])

	for from := 0; ; {
		n := bytes.Index(payload[from:], word)
		if n < 0 {
			return false
		}
		i := from + n
		from = i + len(word)

		// The length stands before a value. Avro doubles it, and MessagePack and CBOR add flags.
		before := payload[max(i-1, 0)]
		isWholeValue := int(before&0x1f) == len(word) || int(before) == 2*len(word)
		beginsWord := i == 0 || !isLower(before|0x20) || bytes.HasPrefix(payload[i:], withNextWords)
		if isWholeValue || (beginsWord && !isCommon) {
			return true
		}
	}
}
