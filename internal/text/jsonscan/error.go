package jsonscan

import (
	"encoding/json"
	"errors"
	"regexp"
	"strings"

	"github.com/yekbar-go/yekbar/internal/text/plain"
)

var quoted = regexp.MustCompile(`"(?:[^"\\]|\\.)*"`)

// WithoutValues returns an error of json.Unmarshal without the values that it quotes, such as a
// number that is too large or a text that is no time. errors.Is and errors.As still find err.
func WithoutValues(err error) error {
	text := err.Error()

	var misfit *json.UnmarshalTypeError
	switch {
	case errors.As(err, new(*json.SyntaxError)):
		return err // it quotes only one character
	case errors.As(err, &misfit):
		kind, _, _ := strings.Cut(misfit.Value, " ") // as in "number -5"
		text = strings.Replace(text, misfit.Value, kind, 1)
	default:
		// The error comes from a type that decodes itself, such as time.Time.
		text = quoted.ReplaceAllString(text, `"…"`)
	}
	return plain.Reworded(text, err)
}
