package yekbar

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar/internal/text/jsonscan"
)

// FromJSON reads a string, or a number as it is written, from a JSON payload.
//
// A path has names and array indices, separated by dots: "order.lines.0.sku". Names are compared
// exactly, and may have dots themselves. [EntityFromJSON] and [JSONFingerprint] take the same
// paths. Like [JSON], they all skip a byte order mark, or the five bytes of Confluent's format.
//
// The values of several paths are joined with commas. Their own commas and backslashes get a
// backslash in front.
//
// If a value is missing, null or empty, the error names its path. That error makes a message dead
// only in Config.ID, and [FirstID] goes on after it.
//
// A string that is not UTF-8 is returned with U+FFFD for each invalid byte, and with an error,
// because two IDs could become one. Config.Type and Config.OrderingKey still use such a value.
//
// For Config.ID, see [Field.ID]: Message.ID is not filled with the value.
func FromJSON(path string, more ...string) Field {
	paths := append([]string{path}, more...)
	return func(m *Message) (string, error) {
		values, err := jsonValues(m.Payload, paths...)
		if err != nil && !isGarbled(err) {
			return "", err
		}

		for i, v := range values {
			if v == "" {
				return "", absentError(fmt.Sprintf("the field %q is empty", paths[i]))
			}
			if len(values) > 1 {
				values[i] = commaEscaper.Replace(v)
			}
		}
		return strings.Join(values, ","), err
	}
}

// commaEscaper is a part of claim keys, so it must never change.
var commaEscaper = strings.NewReplacer(`\`, `\\`, `,`, `\,`)

// jsonValues returns the value of each path. If the error is errGarbled, it still returns
// the values.
func jsonValues(payload []byte, paths ...string) (values []string, err error) {
	const noText = "the field %q is neither a string nor a number"

	text := jsonscan.Unframe(payload)
	if !json.Valid(text) {
		problem := fmt.Sprintf("the payload is not JSON%s, so the field %q can't be read", whyNotJSON(text), paths[0])
		if len(text) == 0 {
			return nil, absentError(problem)
		}
		return nil, errors.New(problem)
	}

	values = make([]string, len(paths))
	for i, path := range paths {
		switch value := jsonscan.Find(text, path); {
		case value == nil:
			return nil, missingPathError(path)
		case string(value) == "null":
			return nil, absentError(fmt.Sprintf(noText, path))
		case value[0] == '"':
			// Unmarshal can't fail, because the whole text is valid JSON.
			_ = json.Unmarshal(value, &values[i])
			if lostCharacters(values[i], value) {
				err = fmt.Errorf("the field %q %w", path, errGarbled)
			}
		case value[0] == '-', '0' <= value[0] && value[0] <= '9':
			values[i] = string(value)
		default:
			return nil, fmt.Errorf(noText, path)
		}
	}

	// Lost characters do no harm if any value has a UUID, because the result is still unique.
	if err != nil && slices.ContainsFunc(values, hasUUID.MatchString) {
		return values, nil
	}
	return values, err
}

// whyNotJSON returns a remark for the error of an invalid text, or "".
func whyNotJSON(text []byte) string {
	switch {
	case len(text) == 0:
		return " (it is empty; Config.Ignore skips such messages, for example Kafka's tombstones)"
	case jsonscan.UTF16Order(text) != nil:
		return " (its encoding looks like UTF-16, and JSON must be UTF-8)"
	case jsonscan.IsFramed(text):
		return " (it looks like Avro or protobuf in Confluent's format)"
	case notANumber.Match(text) && !json.Valid(text):
		return " (JSON has no NaN and no Infinity)"
	}
	return ""
}

var notANumber = regexp.MustCompile(`[:,\[]\s*-?(NaN|Infinity)\s*[,}\]]`)

// A missingPathError is the absentError of a path that leads nowhere.
type missingPathError string

func (p missingPathError) Error() string {
	return fmt.Sprintf("the payload is not a JSON object with the field %q", string(p))
}

func (p missingPathError) Unwrap() error { return absentError(p.Error()) }

// isMisspelled reports whether err is about a missing path that the payload does have, but with
// other upper and lower case.
func isMisspelled(err error, payload []byte) bool {
	var path missingPathError
	if !errors.As(err, &path) {
		return false
	}

	text := bytes.ToLower(jsonscan.Unframe(payload))
	return json.Valid(text) && jsonscan.Find(text, strings.ToLower(string(path))) != nil
}
