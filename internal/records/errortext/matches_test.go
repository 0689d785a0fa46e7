package errortext

import "testing"

func TestPatternsMatchWhatTheyAreMadeOf(t *testing.T) {
	for text, want := range map[string]string{
		`no article "B7" in stock`:                                   "no article … in stock",
		"order 4711 of 0198c5f2-7a1e-7000-8000-000000000001 is late": "order … of … is late",
		"duplicate key (SQLSTATE 23505)":                             "duplicate key (SQLSTATE 23505)",
		"Error 1062 (23000): Duplicate entry '7' for key 'PRIMARY'":  "Error 1062 (23000): Duplicate entry … for key 'PRIMARY'",
	} {
		got := Pattern(text)
		if got != want {
			t.Errorf("%q: %q, want %q", text, got, want)
		}
		if !Matches("outer: "+text, got) {
			t.Errorf("%q does not match %q", text, got)
		}
	}
	for _, p := range []string{"in stock … no article", "no articles", "b8"} {
		if Matches(`no article "B7" in stock`, p) {
			t.Errorf("%q matches", p)
		}
	}
	if !Matches(`no article "B7" in stock`, "NO ... stock") || !Matches("", "") {
		t.Error("three dots, capital letters or nothing don't match")
	}
}
