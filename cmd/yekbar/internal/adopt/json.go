package adopt

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"
)

// wrapper matches the beginning of {"inbox": [{…}, {…}]}, as graphical clients export a table.
var wrapper = regexp.MustCompile(`^\{\s*"(?:[^"\\]|\\.)*"\s*:\s*\[\s*\{`)

// readJSON reads token by token, so that no more than one value is in memory.
func (l *loading) readJSON(text *bufio.Reader) error {
	begin, _ := text.Peek(lookAhead)
	wrapped := wrapper.Match(begin) && !l.beginsWithRow(begin)
	d := json.NewDecoder(text)
	d.UseNumber()
	err := l.readObjects(d, wrapped)
	if syntax := (*json.SyntaxError)(nil); errors.As(err, &syntax) {
		rest, _ := io.ReadAll(io.LimitReader(io.MultiReader(d.Buffered(), text), lookAhead))
		if string(bytes.TrimSpace(rest)) == "```" && errors.Is(err, errBetweenValues) {
			return nil
		}
		err = fmt.Errorf("%w; JSON has no comments, no NaN or Infinity, and no comma before a closing bracket", syntax)
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		err = errors.New("the file ends too early: a bracket or a quote is not closed")
	}
	if err != nil {
		return fmt.Errorf("as JSON, object %d: %w", l.rows+1, err)
	}
	return nil
}

// beginsWithRow reports whether the first object has the ID.
func (l *loading) beginsWithRow(begin []byte) bool {
	var object map[string]json.RawMessage
	_ = json.NewDecoder(bytes.NewReader(begin)).Decode(&object) // after an error it is empty
	for name := range object {
		if sameName(name, l.table.ID) {
			return true
		}
	}
	return false
}

// errBetweenValues marks an error outside all brackets.
var errBetweenValues = errors.New("after the last value")

// readObjects reads objects, and arrays of objects or of IDs, up to the end of the file.
func (l *loading) readObjects(d *json.Decoder, wrapped bool) error {
	for open := 0; ; { // the brackets around the rows
		token, err := d.Token()
		switch {
		case errors.Is(err, io.EOF) && open == 0:
			return nil
		case err != nil && open == 0:
			return errors.Join(err, errBetweenValues)
		case err != nil:
			return err
		case token == json.Delim('{') && wrapped && open == 0:
			open++
		case wrapped && open == 1 && token != json.Delim('[') && token != json.Delim('}'):
			if l.rows > 0 { // this is the name of a member
				return fmt.Errorf("%.40q follows the list of rows: export one table, as an array of objects", token)
			}
		case token == json.Delim('{'):
			err = l.readObject(d)
		case token == json.Delim('[') && (open == 0 || (wrapped && open == 1)):
			open++
		case token == json.Delim('['):
			return errors.New("the row is an array: export objects, which name their columns")
		case token == json.Delim(']'), token == json.Delim('}'):
			open--
		default:
			err = l.addID(token)
		}
		if err != nil {
			return err
		}
	}
}

// addID adds a row that has only an ID.
func (l *loading) addID(id json.Token) error {
	if l.idColumn() < 0 {
		if _, err := l.column(l.table.ID); err != nil {
			return err
		}
	}
	i := l.idColumn()
	values := make([]string, i+1)
	if id != nil {
		values[i] = strings.TrimSpace(fmt.Sprint(id))
	}
	return l.add(values)
}

// readObject reads a row, after its opening bracket.
func (l *loading) readObject(d *json.Decoder) error {
	var values []string
	seen := map[int]bool{}
	for {
		token, err := d.Token()
		if err != nil {
			return err
		}
		name, ok := token.(string)
		if !ok {
			break
		}
		i, err := l.column(name)
		if err != nil {
			return err
		}
		if seen[i] && l.columns[i].flagged {
			return fmt.Errorf("it has %q twice", name)
		}
		seen[i] = true
		values = append(values, make([]string, len(l.columns)-len(values))...)
		if err := d.Decode((*jsonValue)(&values[i])); err != nil {
			return err
		}
	}
	if len(values) == 0 {
		return l.addID(nil)
	}
	return l.add(values)
}

// A jsonValue is a value as a table would have it; "" for null.
type jsonValue string

// UnmarshalJSON implements json.Unmarshaler.
func (v *jsonValue) UnmarshalJSON(raw []byte) error {
	const escape = len(`\u0000`)
	switch {
	case string(raw) == "null":
		return nil
	case raw[0] == '"' && len(raw) <= escape*maxValue:
		var text string
		err := json.Unmarshal(raw, &text)
		*v = jsonValue(clip([]byte(text)))
		return err
	case raw[0] == '{' && len(raw) <= keptOfOthers:
		var object map[string]jsonValue
		err := json.Unmarshal(raw, &object)
		for key, inner := range object {
			// MongoDB's tools write {"$date": "2026-01-02T03:04:05Z"}.
			if len(object) == 1 && strings.HasPrefix(key, "$") {
				*v = inner
				return err
			}
		}
	}
	*v = jsonValue(clip(raw))
	return nil
}
