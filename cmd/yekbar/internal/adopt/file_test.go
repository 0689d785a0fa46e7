package adopt

import (
	"strings"
	"testing"
)

// FuzzLoad checks that no file and no date makes the import panic.
func FuzzLoad(f *testing.F) {
	for _, s := range []string{"id;at\n=\"1\";\"a\"\"\"\n", `{"a": [{"id": {"$oid": 1}}, {}, null]}`, "[1]\n```", "Sat 20.12.25 1:02 PM +1"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, file string) {
		table := Table{Loaded: true, ID: "id", Time: "at", Consumer: "c", ConsumerValue: "c"}
		if db, err := table.Load(t.Context(), strings.NewReader(file)); err == nil {
			defer db.Close()
		}
		_, _ = parseTime(file, "")
		table.damage(file)
	})
}
