package jsonscan

import (
	"bytes"
	"strconv"
	"strings"
)

// Unframe returns the JSON of a payload. It removes a byte order mark, or the five bytes that
// Confluent's serializers put before an object or an array. The payload may be invalid.
func Unframe(payload []byte) []byte {
	if IsFramed(payload) {
		if start := bytes.TrimLeft(payload[frameSize:], " \t\r\n"); len(start) > 0 && (start[0] == '{' || start[0] == '[') {
			return start
		}
	}
	return bytes.TrimPrefix(payload, []byte("\uFEFF"))
}

// frameSize is that of a zero byte and the ID of a schema.
const frameSize = 5

// IsFramed reports whether a payload begins like those of Confluent's serializers.
func IsFramed(payload []byte) bool { return len(payload) > frameSize && payload[0] == 0 }

// Find returns the value at a path, or nil. A path has names of members and indices of elements,
// separated by dots. A name may have dots itself; the shortest name that leads to a value wins.
// Of two members with one name the last counts, as in encoding/json.
func Find(text []byte, path string) []byte {
	for end := range len(path) {
		if path[end] != '.' {
			continue
		}
		if inner := Child(text, path[:end]); inner != nil {
			if value := Find(inner, path[end+1:]); value != nil {
				return value
			}
		}
	}
	return Child(text, path)
}

// Child returns the member or the element with this name or index, or nil.
func Child(text []byte, name string) (value []byte) {
	switch start, _ := token(text, 0); text[start] {
	case '{':
		for found, member := range Members(text) {
			if found == name {
				value = member
			}
		}
	case '[':
		before, err := strconv.Atoi(name)
		if err != nil || strconv.Itoa(before) != name {
			return nil
		}
		for element := range Elements(text) {
			if before == 0 {
				return element
			}
			before--
		}
	}
	return value
}

// inside returns the rest of each path that leads into the child with this name.
func inside(paths []string, name string) (rests []string) {
	for _, path := range paths {
		if rest, ok := strings.CutPrefix(path, name); ok && strings.HasPrefix(rest, ".") {
			rests = append(rests, rest[1:])
		}
	}
	return rests
}
