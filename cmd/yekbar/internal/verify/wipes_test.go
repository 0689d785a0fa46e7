package verify

import (
	"strings"
	"testing"
)

func TestWipedBy(t *testing.T) {
	for text, want := range map[string]string{
		"-- reset\nDROP TABLE IF EXISTS\n\"Stock\", other CASCADE": "DROP TABLE stock",
		"BEGIN; truncate table shop.stock; DELETE FROM `inbox`;":   "TRUNCATE stock, DELETE FROM inbox",
		"CREATE OR REPLACE TABLE stock(inbox INT)":                 "CREATE OR REPLACE TABLE stock",
		"DROP SCHEMA IF EXISTS public CASCADE":                     "DROP SCHEMA public",
		"DELETE FROM inbox WHERE at < $1":                          "",
		"DROP TABLE scratch":                                       "",
		"CREATE TABLE IF NOT EXISTS stock (n INT)":                 "",
	} {
		if got := strings.Join(names{tables: []string{"stock", "inbox"}}.wipedBy(text), ", "); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}
