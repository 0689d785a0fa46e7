package errortext

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
)

func TestPatternHides(t *testing.T) {
	for text, want := range map[string]string{
		`no user "a\"secret\\" here`:                                "no user … here",
		`Duplicate entry 'a secret' for key 'PRIMARY'`:              "Duplicate entry … for key …",
		`Duplicate entry 'O'Brien's secret' for key 'name'`:         "Duplicate entry … for key …",
		`Duplicate entry 'the boys' secret' for key 'name'`:         "Duplicate entry … for key …",
		`near 'it''s a secret' at line 1`:                           "near … at line …",
		`near '' at line 1`:                                         "near … at line …",
		`invalid input: "say "a secret" again" (SQLSTATE 22P02)`:    "invalid input: … (SQLSTATE 22P02)",
		`invalid input: "{"a":"secret"}" (SQLSTATE 22P02)`:          "invalid input: … (SQLSTATE 22P02)",
		`a 5" nail is no "/secret"`:                                 "a …",
		`can't find 'a secret', and it's the user's`:                "can't find …, and it's the user's",
		`can’t find ‘a user’s secret’ here`:                         "can’t find … here",
		`l'article n'existe pas`:                                    "l'article n'existe pas",
		`got b'secret' and entry'secret' and _binary'a secr`:        "got b… and entry… and _binary…",
		"no column `a secret` here":                                 "no column … here",
		"no “a “very” secret” here":                                 "no …",
		"“a secret” „secret“ «secret» »secret« ‹secret› 「秘密」":       "…",
		"用户'张三'不存在":                                                 "用户…不存在",
		`it was cut in "a secr`:                                     "it was cut in …",
		`it was cut in 'a secr`:                                     "it was cut in …",
		`it was cut in "a secret\`:                                  "it was cut in …",
		"سفارش ۴۷۱۱ و کد٤٢ و größe²":                                "سفارش … و … و …",
		"id deadbeef-dead-beef-dead-beefdeadbeef is late":           "id … is late",
		"Error 1205: timeout; Error 4111111111111111; Error 1234 x": "Error 1205: timeout; Error …; Error … x",
		"SQLSTATE 4111111111111111 and MyError 1062: x":             "SQLSTATE … and MyError …: x",
		`got "Error 1062 (23000): SQLSTATE 23505"`:                  "got …",
		"invalid \xff\xe2 bytes \"\xe2\" \xc2":                      "invalid \xff\xe2 bytes … \xc2",
	} {
		if got := Pattern(text); got != want {
			t.Errorf("%s\n got %s\nwant %s", text, got, want)
		}
	}
	got := Differing(`order 7: "a: b c d": no article "B\"7" in  aisle 12 (SQLSTATE 23503)`)
	if want := []string{`"B\"7"`, "12"}; !slices.Equal(got, want) {
		t.Errorf("Differing returned %q, want %q", got, want)
	}
}

func pick(r *rand.Rand, all ...string) string { return all[r.IntN(len(all))] }

// No pattern shows a quoted value, whatever it contains and wherever the text is cut.
func TestPatternsShowNoQuotedValue(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	value := func(without string) (v string) {
		for range r.IntN(7) {
			if part := pick(r, "Z", "Z", "Z Z", " ", ": ", ", ", "-", ".", "(", ")", `\`, `"`, "'", "`", "“", "”", "«", "»", "’", "\n", "\xff", "۷", "Error 1062: Z"); !strings.ContainsAny(part, without) {
				v += part
			}
		}
		return v
	}
	for range 10_000 {
		var text string
		for range 1 + r.IntN(4) {
			text += pick(r, "", "can't read ", "the user's order: ", "no (such: ", "key=", "a b c: ")
			switch r.IntN(5) {
			case 0, 1:
				text += strconv.Quote(value(""))
			case 2:
				text += "'" + strings.NewReplacer("'", "''", `\`, `\\`).Replace(value("")) + "'"
			case 3:
				text += fmt.Sprintf("%#q", value(""))
			default:
				text += "«" + value("«»") + "»"
			}
			text += pick(r, " ", ": ", ", ", ") ")
		}
		if r.IntN(2) == 0 {
			text = text[:r.IntN(len(text))]
		}
		inner, outer := Split(text)
		for _, shown := range []string{Pattern(text), Pattern(inner), Pattern(outer)} {
			if strings.ContainsAny(shown, "Z۷0123456789") {
				t.Fatalf("%s\nshows %s", text, shown)
			}
		}
		if !Matches(text, Pattern(inner)) && !strings.Contains(text, "...") {
			t.Fatalf("%q doesn't match its pattern %q", text, Pattern(inner))
		}
	}
}

func BenchmarkPattern(b *testing.B) {
	for b.Loop() {
		Pattern(`reserve the stock of order 4711: update the table: ERROR: warehouse abc has no article "B-17" in stock (SQLSTATE 23503)`)
	}
}
