package jsonscan

import (
	"encoding/json"
	"errors"
	"net/netip"
	"strings"
	"testing"
	"time"
)

// A basket decodes itself, as a map.
type basket []int

func (*basket) UnmarshalJSON(text []byte) error { return json.Unmarshal(text, new(map[string]int)) }

func TestAnErrorNamesTheProblemWithoutTheValue(t *testing.T) {
	type order struct {
		Card  int8
		Pin   int `json:",string"`
		At    time.Time
		From  netip.Addr
		Lines []*struct {
			Prices map[string]int `json:"net,omitempty"`
		}
		Cards  map[int]int
		Basket basket
	}
	for payload, want := range map[string]string{
		`{"Card": 4111}`:    "Card of type int8",
		`{"Pin": "x4111"}`:  "Pin of type int",
		`{"At": "4111"}`:    "parsing time",
		`{"From": "x4111"}`: "ParseAddr",
		`{"Card": x4111}`:   "invalid character 'x'",

		// The key of a map is a value too.
		`{"Lines": [{"net": {"4111@example.com": "x"}}]}`: "Lines.0.net of type int",
		`{"cards": {"4111": true}}`:                       "cards of type int",
		`{"Cards": {"x4111": 1}}`:                         "Cards of type int",
		`{"Basket": {"4111": true}}`:                      "of type int",
	} {
		cause := json.Unmarshal([]byte(payload), new(order))
		err := WithoutValues[order](cause)
		if text := err.Error(); strings.Contains(text, "4111") || !strings.Contains(text, want) || !errors.Is(err, cause) {
			t.Errorf("the error for %s is %q, want %q without the value", payload, text, want)
		}
	}
}
