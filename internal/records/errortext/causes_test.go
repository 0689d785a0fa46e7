package errortext

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/text/plain"
)

func TestWordsThatSayWhatFailedStay(t *testing.T) {
	texts := []string{
		"sql: no rows in result set",
		"load customer: sql: no rows in result set",
		"load article: sql: no rows in result set",
		"call Stripe: EOF",
		"[billing] load: EOF",
		"provider returned 401: the key has expired",
		"Error:Field validation for 'Email' failed on the 'required' tag",
		"FEHLER: doppelter Schlüsselwert verletzt Unique-Constraint »one_email« (SQLSTATE 23505)",
		`ERROR: duplicate key value violates unique constraint "one_email" (SQLSTATE=23505)`,
		"constraint failed: UNIQUE constraint failed: orders.line1 (2067)",
		"Checkout: Charge: Bad Gateway",
		"failed to call Adyen: EOF",
		"Der Kunde hat kein Konto",
		"shop.reserve.func1 (stock_v2.go:42): yekbar: the handler panicked: assignment to entry in nil map",
		"shop.reserve.func1 (stock_v2.go:43): yekbar: the handler panicked: assignment to entry in nil map",
		"interface conversion: interface {} is float64, not map[string]interface {}",
		"json: cannot unmarshal string into Go struct field order.line1 of type []int64",
		`json: unknown field "colour"`,
		"the destination answered 401 Unauthorized",
		"charge card: provider said 422 Unprocessable Entity",
		"charge card: unexpected status code: 403",
		"charge card: status=500",
		"recipient: 550 5.1.1 no such user",
		"rpc error: code = Unauthenticated desc = the key has expired",
		"tls: failed to verify certificate: x509: certificate signed by unknown authority",
		"Error 1146 (42S02): Table 'shop.orders_v2' doesn't exist",
		"Error 1364 (HY000): Field 'line1' doesn't have a default value",
		`ERROR: column o.line1 does not exist (SQLSTATE 42703)`,
	}
	for _, text := range texts {
		if got := Pattern(text); got != text {
			t.Errorf("%s\nhas the pattern %s", text, got)
		}
		for _, other := range texts {
			if HasCause(other, ID(text)) != (other == text) {
				t.Errorf("the cause of %q is wrong about %q", text, other)
			}
		}
	}
}

func TestValuesAreKnownByTheirShape(t *testing.T) {
	for _, value := range []string{
		"ann@customer.example", "ann.o'brien+shop@mail.customer.example", "jürgen@bücher.example", "@ann", "a@b.example, c@d.example",
		"Ann", "Ann Lee", "Jean-Luc O'Brien", "Élodie", "https://customer.example/ann?token=abc", "SKU-AB-17", "-1.5", "+1 (555) 010-0199",
		"DE89 3704 0044 0532", "2026-12-31T09:00:00+01:00", "192.0.2.7:5432", "2001:db8::beef:a", "deadbeef", "key_****abcd", "qZx/AbCdEf+ghIjk7LmnOp/Qrs==",
	} {
		for _, format := range []string{"no customer %s", "load customer %s: sql: no rows in result set"} {
			if got := Pattern(fmt.Sprintf(format, value)); got != fmt.Sprintf(format, ellipsis) {
				t.Errorf("%s has the pattern %s", value, got)
			}
		}
	}
	for text, want := range map[string]string{
		"no such customer: Ann Lee":                                               "no such customer: …",
		`charge: {"error":{"code":"api_key_expired","user":"ann"}}`:               "charge: {…api_key_expired…}",
		"FEHLER: ungültige Eingabesyntax für Typ integer: »ann« (SQLSTATE 22P02)": "FEHLER: ungültige Eingabesyntax für Typ integer: … (SQLSTATE 22P02)",
		"customer Ann Lee is unknown":                                             "customer … is unknown",
		"bad order {Name:ann Lines:[tea milk]} in map[ann:tea]":                   "bad order {…} in map[…]",
		"bad order: user=ann, city=bonn":                                          "bad order: user=…, city=…",
		"Key (name)=(ann (jr)) already exists":                                    "Key (name)=(…) already exists",
		"check: line 1 is empty\nline 2 is empty\nline 5 is empty\nno total":      "check: line … is empty no total",
		"order 404 has the area code 212":                                         "order … has the area code …",
		`no free table "ann"`:                                                     "no free table …",
		`ERROR: no free table "ann" (SQLSTATE P0001)`:                             "ERROR: no free table … (SQLSTATE P0001)",
		"Error 1644 (45000): no free table 'ann'":                                 "Error 1644 (45000): no free table …",
		`ERROR: invalid input value for enum type: "ann" (SQLSTATE 22P02)`:        "ERROR: invalid input value for enum type: … (SQLSTATE 22P02)",
		`ERROR: invalid input syntax for type uuid: "table "a"" (SQLSTATE 22P02)`: "ERROR: invalid input syntax for type uuid: … (SQLSTATE 22P02)",
	} {
		if got := Pattern(text); got != want {
			t.Errorf("%s\n got %s\nwant %s", text, got, want)
		}
	}
}

func TestValuesAreKnownFromTheirMessage(t *testing.T) {
	for _, c := range []struct{ payload, text, want string }{
		{`{"name": "ann"}`, "load customer ann: EOF", "load customer …: EOF"},
		{`{"user": {"login": "al"}}`, "user al is blocked", "user … is blocked"},
		{`{"name": "Ann"}`, "Ann has no account", "… has no account"},
		{`{"a": ["\u0633\u0627\u0631\u0627"]}`, "سارا: EOF", "…: EOF"},
		{`{"a": "teal"}`, "unknown colour: teal", "unknown colour: …"},
		{`{"a": "ring twice: back door"}`, "bad note ring twice: back door", "bad note …"},
		{`{"a": "ann"}`, "open /bills/ann.pdf: no such file", "open /bills/….pdf: no such file"},
		{`{"Message": "{\"a\": \"XYZ\"}"}`, "no rate for XYZ", "no rate for …"},
		{`{"a": "XYZ", "b": "cut`, "no rate for XYZ", "no rate for …"},
		{`<order><user>ann</user></order>`, "user ann is blocked", "user … is blocked"},
		{"\x0a\x03ann\x10\x07", "no customer ann", "no customer …"},
		{`{"a": "ann"}`, `ERROR: column "ann" does not exist (SQLSTATE 42703)`, `ERROR: column "…" does not exist (SQLSTATE 42703)`},
		{`{"code": "summer_sale"}`, `bad order {"code": "summer_sale"}`, "bad order {…}"},
		// A value that the handler has changed is known only by its quotes.
		{`{"name": "Ann"}`, "no customer ann", ""},
		{`{"name": "Ann"}`, `no customer "ann"`, "no customer …"},
		// These words are in the message by chance.
		{`{"a": "customer"}`, "failed to load the customer: EOF", ""},
		{`{"object": "invoice"}`, "update total of invoice: EOF", ""},
		{`{"a": "result", "b": "in", "c": "row"}`, "sql: no rows in result set", ""},
		{`{"a": "shop", "b": "Reserve"}`, "shop.Reserve (shop.go:7): EOF", ""},
		{`{"customer": 7}`, "there is no customer", ""},
	} {
		const names = `yekbar: consumer "c": message "m": `
		stored := Stamped(errors.New(names+c.text), &yekbar.Message{Payload: []byte(c.payload)}, "v1")
		stored = strings.TrimPrefix(stored, names)
		if c.want == "" {
			c.want = c.text
		}
		if got := Pattern(stored); got != c.want || plain.Unstamped(stored) != c.text {
			t.Errorf("%s\n got %s\nwant %s", stored, got, c.want)
		}
	}
}

func TestARecoveredPanicKeepsItsWords(t *testing.T) {
	defer func() {
		m := &yekbar.Message{Payload: []byte(`["ann", "channel"]`)}
		stored := Stamped(fmt.Errorf("notify customer ann: %w", recover().(error)), m, "")
		if got := Pattern(stored); got != "notify customer …: close of nil channel" {
			t.Errorf("%s has the pattern %s", stored, got)
		}
	}()
	close(chan int(nil))
}

func TestAThousandValuesAreOneCause(t *testing.T) {
	r := rand.New(rand.NewPCG(5, 6))
	for range 1000 {
		name := pick(r, "qu", "Qu", "QU", "ž", "张")
		for range 1 + r.IntN(80) {
			name += pick(r, "a", "b", "x", " y", " Z", "-x", ".x", "7", "@x", ", x", "_")
		}
		m := &yekbar.Message{Payload: fmt.Appendf(nil, `{"name": %q}`, name)}
		stored := Stamped(fmt.Errorf("load customer %s: sql: no rows in result set", name), m, pick(r, "", "v1", "v2"))
		if got := Pattern(stored); got != "load customer …: sql: no rows in result set" {
			t.Fatalf("%s\nhas the pattern %s", stored, got)
		}
	}
}

func FuzzStamped(f *testing.F) {
	f.Add(`ERROR: column "a" {[ x=y a@b ://c (SQLSTATE 42703)`, `{"a": ["a", {"b": "y"}]}`, `v1 [beta], release "2"`)
	f.Add(strings.Repeat("Q is ", 3000), `"Q"`, strings.Repeat("\xff", 300))
	f.Add("x [2026-12-31T09:00:00.000Z, data 99-0 1-0]", "]", "")
	r, parts := rand.New(rand.NewPCG(7, 8)), strings.Split("a|Ann|7|404|.go|:|: | |.|-|@|://|=|(|)|[|]|{|\"|'|`|\n|é|pq: |column |code |Error 1062", "|")
	for range 30 {
		var text string
		for range 200 {
			text += pick(r, parts...)
		}
		f.Add(text, `["a", "Ann"]`, "")
	}
	f.Fuzz(func(t *testing.T, text, payload, release string) {
		stored := Stamped(errors.New(text), &yekbar.Message{Payload: []byte(payload)}, release)
		got, stamp := plain.Unstamp(stored)
		if got != plain.CutForStamp(text) || stamp.At.IsZero() || stamp.Release != release[:min(len(release), 128)] || plain.Cut(stored) != stored {
			t.Errorf("%q is read as %q, %v", stored, got, stamp)
		}
		for _, e := range []string{text, stored} {
			Split(e)
			Differing(e)
			if !HasCause(e, ID(Pattern(e))) {
				t.Errorf("%q doesn't have its cause", e)
			}
		}
	})
}
