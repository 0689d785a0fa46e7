package jsonscan

import "encoding/binary"

// UTF16Order returns the byte order of a payload in UTF-16, or nil for any other. It goes by the
// first character, which must be a byte order mark, or the beginning of JSON or XML.
func UTF16Order(payload []byte) binary.ByteOrder {
	switch string(payload[:min(len(payload), 2)]) {
	case "\xff\xfe", "{\x00", "[\x00", "<\x00":
		return binary.LittleEndian
	case "\xfe\xff", "\x00{", "\x00[", "\x00<":
		return binary.BigEndian
	}
	return nil
}
