package console

import (
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/webform"
)

func TestAPayloadShowsOnlyItsStructureAndTheChosenFields(t *testing.T) {
	fields := []string{"amount", "items.sku", "address"}
	for payload, want := range map[string]string{
		`{"amount": 12345678901234567890.10, "card": 4242}`:    `{ "amount": 12345678901234567890.10, "card": •••••• }`,
		`{"items": [{"sku": "a", "amount": 1}, null], "x":{}}`: `{ "items": [ { "sku": "a", "amount": •••••• }, •••••• ], "x": {} }`,
		`{"address": {"lines": ["a"]}, "addresses": true}`:     `{ "address": { "lines": [ "a" ] }, "addresses": •••••• }`,
		`{"": {"amount": 1}, "items.sku": 2}`:                  `{ "": { "amount": •••••• }, "items.sku": 2 }`,
		` "amount" `:                                           `••••••`,
		`{"amount": 1,}`:                                       ``,
	} {
		if got := webform.Text(string(newContent([]byte(payload), false, fields).Text)); got != want {
			t.Errorf("%s: got %s, want %s", payload, got, want)
		}
	}
}

func TestALargePayloadIsCut(t *testing.T) {
	for _, payload := range []string{
		strings.Repeat("é", mostShown), "x" + strings.Repeat("é", mostShown), strings.Repeat("\xff", 1<<20), "[" + strings.Repeat("1,", 1<<20) + "1]",
		strings.Repeat("[", 9000) + `"` + strings.Repeat("a", mostShown) + `"` + strings.Repeat("]", 9000),
	} {
		c := newContent([]byte(payload), true, nil)
		if text := webform.Text(string(c.Text)); !c.Cut || c.Size != len(payload) || len(text) > mostShown || strings.Contains(text, `\x`) {
			t.Errorf("%.20q: cut is %v, with %d bytes", payload, c.Cut, len(text))
		}
	}
}

func TestFormatTurnsAPayloadIntoText(t *testing.T) {
	l := newLab(t, Config{ShowFields: []string{"units"}, Format: func(consumer string, m *yekbar.Message) (string, bool) {
		return `{"units": 3, "of": "` + consumer + `"}`, m.Payload[0] == 8
	}})
	for id, payload := range map[string][]byte{"protobuf": {8, 3}, "other": {9, 0}} {
		l.hold(yekbar.HeldMessage{Consumer: "inventory", MessageID: id, State: yekbar.StateDead, Reason: yekbar.ReasonAttempts, Message: yekbar.Message{Payload: payload}})
	}
	l.get("message?id=protobuf").says("2 bytes", `{ "units": 3, "of": •••••• }`).showValues().says(`"of": "inventory"`)
	l.get("message?id=other").lacks("units").showValues().says("09 00")
}
