package jsonscan

import (
	"encoding/json"
	"errors"
	"net/netip"
	"strings"
	"testing"
	"time"
)

func TestAnErrorNamesTheProblemWithoutTheValue(t *testing.T) {
	var order struct {
		Card int8
		Pin  int `json:",string"`
		At   time.Time
		From netip.Addr
	}
	for payload, want := range map[string]string{
		`{"Card": 4111}`:    "Card of type int8",
		`{"Pin": "x4111"}`:  "string",
		`{"At": "4111"}`:    "parsing time",
		`{"From": "x4111"}`: "ParseAddr",
		`{"Card": x4111}`:   "invalid character 'x'",
	} {
		cause := json.Unmarshal([]byte(payload), &order)
		err := WithoutValues(cause)
		if text := err.Error(); strings.Contains(text, "4111") || !strings.Contains(text, want) || !errors.Is(err, cause) {
			t.Errorf("the error for %s is %q, want %q without the value", payload, text, want)
		}
	}
}
