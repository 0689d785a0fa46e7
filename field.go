package yekbar

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"unicode/utf8"

	"github.com/yekbar-go/yekbar/internal/text/jsonscan"
)

// A Field reads a text from a message, for Config.Type, Config.OrderingKey, Config.Tenant, or with
// [Field.ID] for Config.ID. It returns "" if the message needs none. After an error the message is
// dead, except with Config.Tenant.
//
// It may be called several times for a message, also outside of Config.Timeout. So it must be
// quick, depend on the message alone, and not change it.
type Field func(*Message) (string, error)

// ID is a Config.ID that uses the field as the ID, without a source:
//
//	yekbar.Config{ID: yekbar.FromJSON("event.id").ID}
//
// This doesn't fill Message.ID, which stays the transport's and may be empty. So don't build the
// ID of an effect or an outbox message from m.ID. Leave that ID empty, and Yekbar derives it:
//
//	charges.PlanJSON(ctx, tx, "", charge)
//
// For your own tables, [CauseFrom] has the message's identity.
func (f Field) ID(m *Message) (source, id string, err error) {
	if m == askPlace {
		return "", f.place(), nil
	}

	id, err = f(m)
	return "", id, err
}

// FromHeader reads a header, whose name may be in any case. Two different values are an error. A
// missing header is treated like a missing value in [FromJSON].
func FromHeader(name string) Field { return headerField(name).read }

type headerField string

func (h headerField) read(m *Message) (string, error) {
	name := string(h)
	if m == askPlace {
		return headerPlace(name), nil
	}

	const anyCase = true
	value, ok := m.Header.only(name, anyCase)
	if !ok {
		return "", fmt.Errorf("the header %q has several values", name)
	}
	if value == "" {
		return "", absentError(fmt.Sprintf("the header %q is missing", name))
	}
	return value, nil
}

// An absentError reports a readable message that lacks a field.
type absentError string

func (e absentError) Error() string { return string(e) }

func isAbsent(err error) bool { return err != nil && errors.As(err, new(absentError)) }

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
	return append(jsonField{path}, more...).read
}

type jsonField []string

func (paths jsonField) read(m *Message) (string, error) {
	if m == askPlace {
		return paths.place(), nil
	}

	values, err := jsonValues(m, paths...)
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

// commaEscaper is a part of claim keys, so it must never change.
var commaEscaper = strings.NewReplacer(`\`, `\\`, `,`, `\,`)

// jsonValues returns the value of each path. If the error is errGarbled, it still returns
// the values.
func jsonValues(m *Message, paths ...string) (values []string, err error) {
	const noText = "the field %q is neither a string nor a number"

	text := jsonscan.Unframe(m.Payload)
	if !m.hasValidJSON(text) {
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

// A jsonCheck remembers that a payload is valid JSON, so that it is checked once for all fields.
type jsonCheck struct {
	payload []byte
	isValid atomic.Bool
}

// hasValidJSON reports whether text, which is the payload of m without its frame, is valid JSON.
func (m *Message) hasValidJSON(text []byte) bool {
	// A user's function may pass on a copy of the message with another payload.
	check := m.notes.json
	if check == nil || !sameSlice(check.payload, m.Payload) {
		return json.Valid(text)
	}

	if !check.isValid.Load() {
		check.isValid.Store(json.Valid(text))
	}
	return check.isValid.Load()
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

// A JSON decoder turns each byte that is not UTF-8 into the character U+FFFD. In a payload with
// the encoding Latin-1, "Müller" and "Möller" then become one ID. The functions below find such texts.

// errGarbled reports a text in which decoding has replaced characters. Its wording continues a
// sentence that begins with the name of the text, such as "the ID".
var errGarbled = errors.New("is not UTF-8, so it can't be told from similar ones: the payload has another encoding, " +
	"such as Latin-1, or half a surrogate pair. Let the producer send UTF-8. " +
	"Or accept such messages: in your Config.ID, Scope or Entity, convert the payload to UTF-8 before it is decoded, and replay them. " +
	"The example of FromJSON shows how. If an earlier release has applied such a message, its copies then count as new")

func isGarbled(err error) bool { return errors.Is(err, errGarbled) }

var (
	hasUUID = regexp.MustCompile(`[[:xdigit:]]{8}(-?[[:xdigit:]]{4}){3}-?[[:xdigit:]]{12}`)
	// jsonEscape matches an escape, a whole surrogate pair, or half a pair. Only half a pair has six bytes.
	jsonEscape = regexp.MustCompile(`(?i)\\ud[89ab]..\\ud[c-f]..|\\ud[89a-f]..|\\.`)
)

// lostCharacters reports whether decoding has replaced characters of a text that was read from source.
func lostCharacters(text string, source []byte) bool {
	if !strings.Contains(text, string(utf8.RuneError)) {
		return false
	}

	// The producer may have sent the character U+FFFD itself.
	if bytes.Contains(source, []byte(text)) {
		return false
	}

	isHalfPair := func(escape []byte) bool { return len(escape) == len(`\ud800`) }
	return !utf8.Valid(source) || slices.ContainsFunc(jsonEscape.FindAll(source, -1), isHalfPair)
}

// mayBeMerged reports whether decoding a JSON payload may have made this name equal to another
// name. It checks the results of users' functions, which decode the payload themselves.
func mayBeMerged(name string, payload []byte) bool {
	if !lostCharacters(name, payload) {
		return false
	}

	// A name with a UUID is still unique.
	if hasUUID.MatchString(name) {
		return false
	}
	return json.Valid(jsonscan.Unframe(payload))
}
