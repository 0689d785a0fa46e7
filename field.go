package yekbar

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/yekbar-go/yekbar/internal/text/jsonscan"
)

// A Field reads a text from a message, for Config.Type, Config.OrderingKey, or with [Field.ID]
// for Config.ID. It returns "" if the message needs none. After an error the message is dead.
//
// It is called several times for a message, also outside of Config.Timeout. So it must be
// quick, depend on the message alone, and not change it.
type Field func(*Message) (string, error)

// ID is a Config.ID that uses the field as the ID, without a source:
//
//	yekbar.Config{ID: yekbar.FromJSON("event.id").ID}
func (f Field) ID(m *Message) (source, id string, err error) {
	id, err = f(m)
	return "", id, err
}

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
func FromJSON(path string, more ...string) Field {
	paths := append([]string{path}, more...)
	return func(m *Message) (string, error) {
		values, err := jsonValues(m.Payload, paths...)
		if err != nil {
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
		return strings.Join(values, ","), nil
	}
}

// commaEscaper is a part of claim keys, so it must never change.
var commaEscaper = strings.NewReplacer(`\`, `\\`, `,`, `\,`)

// FromHeader reads a header, whose name may be in any case. Two different values are an error. A
// missing header is treated like a missing value in [FromJSON].
func FromHeader(name string) Field {
	return func(m *Message) (string, error) {
		switch value, ok := m.Header.only(name, true); {
		case !ok:
			return "", fmt.Errorf("the header %q has several values", name)
		case value == "":
			return "", absentError(fmt.Sprintf("the header %q is missing", name))
		default:
			return value, nil
		}
	}
}

// An absentError reports a readable message that lacks a field.
type absentError string

func (e absentError) Error() string { return string(e) }

func isAbsent(err error) bool { return err != nil && errors.As(err, new(absentError)) }

// jsonValues returns the value of each path.
func jsonValues(payload []byte, paths ...string) ([]string, error) {
	const (
		missing = "the payload is not a JSON object with the field %q"
		noText  = "the field %q is neither a string nor a number"
	)
	text := jsonscan.Unframe(payload)
	if !json.Valid(text) {
		problem := fmt.Sprintf(missing, paths[0]) + whyNotJSON(text)
		if len(text) == 0 {
			return nil, absentError(problem)
		}
		return nil, errors.New(problem)
	}
	values := make([]string, len(paths))
	for i, path := range paths {
		switch value := jsonscan.Find(text, path); {
		case value == nil:
			return nil, absentError(fmt.Sprintf(missing, path))
		case string(value) == "null":
			return nil, absentError(fmt.Sprintf(noText, path))
		case value[0] == '"':
			_ = json.Unmarshal(value, &values[i]) // the text is valid
		case value[0] == '-', '0' <= value[0] && value[0] <= '9':
			values[i] = string(value)
		default:
			return nil, fmt.Errorf(noText, path)
		}
	}
	return values, nil
}

// whyNotJSON returns a remark for the error of an invalid text, or "".
func whyNotJSON(text []byte) string {
	switch {
	case len(text) == 0:
		return " (it is empty; Config.Ignore skips such messages, for example Kafka's tombstones)"
	case jsonscan.IsFramed(text):
		return " (it looks like Avro or protobuf in Confluent's format)"
	}
	return ""
}
