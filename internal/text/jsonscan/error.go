package jsonscan

import (
	"cmp"
	"encoding/json"
	"errors"
	"reflect"
	"regexp"
	"strings"

	"github.com/yekbar-go/yekbar/internal/text/plain"
)

var quoted = regexp.MustCompile(`"(?:[^"\\]|\\.)*"`)

// WithoutValues returns an error of json.Unmarshal into a T without the values that it quotes,
// such as a number that is too large, a text that is no time, or the key of a map. errors.Is and
// errors.As still find err.
func WithoutValues[T any](err error) error {
	text := err.Error()

	if misfit, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		harmless := *misfit
		harmless.Value, _, _ = strings.Cut(misfit.Value, " ") // as in "number -5"
		harmless.Field = declaredPart(reflect.TypeFor[T](), misfit.Field)
		text = strings.Replace(text, misfit.Error(), harmless.Error(), 1)
	} else if errors.As(err, new(*json.SyntaxError)) {
		return err // it quotes only one character
	}

	// A type that decodes itself, such as time.Time, quotes the text that it refuses.
	return plain.Reworded(quoted.ReplaceAllString(text, `"…"`), err)
}

// declaredPart returns the beginning of a path in t, such as "lines.0.prices". It ends before the
// first step that is neither a field of a struct nor an index.
func declaredPart(t reflect.Type, path string) string {
	steps := strings.Split(path, ".")
	for i, step := range steps {
		if t = typeAt(t, step); t == nil {
			return strings.Join(steps[:i], ".")
		}
	}
	return path
}

// typeAt returns the type of a field or an element of t, or nil.
func typeAt(t reflect.Type, step string) reflect.Type {
	if reflect.PointerTo(t).Implements(reflect.TypeFor[json.Unmarshaler]()) {
		return nil // its paths are those of another type
	}

	switch t.Kind() {
	case reflect.Pointer:
		return typeAt(t.Elem(), step)
	case reflect.Slice, reflect.Array:
		return t.Elem()
	case reflect.Struct:
		for _, field := range reflect.VisibleFields(t) {
			name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
			if strings.EqualFold(cmp.Or(name, field.Name), step) {
				return field.Type
			}
		}
	}
	return nil
}
