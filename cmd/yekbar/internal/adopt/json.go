package adopt

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
)

// readJSON loads an array of rows, or one row after another.
func (l *loading) readJSON(text io.Reader, isArray bool) error {
	err := l.readRows(json.NewDecoder(text), isArray)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		err = errors.New("the file ends too early: a bracket or a quote is not closed")
	case errors.As(err, new(*json.SyntaxError)):
		err = fmt.Errorf("%w. Is the file complete? JSON has no comments, no NaN or Infinity, and no comma before a closing bracket", err)
	}
	return fmt.Errorf("as JSON, object %d: %w", l.rows+1, err)
}

// readRows decodes row by row, so that only one row is in memory.
func (l *loading) readRows(d *json.Decoder, isArray bool) error {
	if isArray {
		if _, err := d.Token(); err != nil { // the opening bracket
			return err
		}
		for d.More() {
			var row json.RawMessage
			if err := d.Decode(&row); err != nil {
				return err
			}
			if err := l.addJSON(row); err != nil {
				return err
			}
		}
		if _, err := d.Token(); err != nil { // the closing bracket
			return err
		}
	}

	for {
		var value json.RawMessage
		err := d.Decode(&value)
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		case value[0] == '[': // several exports in one file
			err = l.addArray(value)
		default:
			err = l.addJSON(value)
		}
		if err != nil {
			return err
		}
	}
}

func (l *loading) addArray(array json.RawMessage) error {
	return l.readRows(json.NewDecoder(bytes.NewReader(array)), true)
}

// addJSON adds a row: an object, or only an ID.
func (l *loading) addJSON(row json.RawMessage) error {
	if row[0] == '[' {
		return errors.New("the row is an array: export objects, which name their columns")
	}
	if row[0] != '{' {
		return l.addID(cell(row))
	}

	var object map[string]json.RawMessage
	if err := json.Unmarshal(row, &object); err != nil {
		return err
	}
	if len(object) == 0 {
		return l.addID("")
	}

	names := slices.Sorted(maps.Keys(object))
	// Graphical clients export a table as {"inbox": [{…}, {…}]}.
	if len(names) == 1 && l.rows == 0 && object[names[0]][0] == '[' && !sameName(names[0], l.table.ID) {
		return l.addArray(object[names[0]])
	}

	var values []string
	for _, name := range names {
		i, err := l.column(name)
		if err != nil {
			return err
		}
		values = append(values, make([]string, len(l.columns)-len(values))...)
		if values[i] != "" && l.columns[i].flagged {
			return fmt.Errorf("it has %q twice", name)
		}
		values[i] = cell(object[name])
	}
	return l.add(values)
}

// addID adds a row that has only an ID.
func (l *loading) addID(id string) error {
	if l.idColumn() < 0 {
		if _, err := l.column(l.table.ID); err != nil {
			return err
		}
	}

	values := make([]string, len(l.columns))
	values[l.idColumn()] = id
	return l.add(values)
}

// cell returns a value as a table would have it; "" for null. A number keeps all its digits.
func cell(value json.RawMessage) string {
	var text string
	if json.Unmarshal(value, &text) == nil {
		return text
	}

	// MongoDB's tools write {"$date": "2026-01-02T03:04:05Z"}.
	var object map[string]json.RawMessage
	if len(value) <= keptOfOthers && json.Unmarshal(value, &object) == nil && len(object) == 1 {
		for name, inner := range object {
			if strings.HasPrefix(name, "$") {
				return cell(inner)
			}
		}
	}
	return string(value)
}
