package commands

import (
	"encoding/json"
	"path/filepath"
	"slices"
	"testing"

	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// Every style works on every database, and with every kind of message. The
// bench itself fails if a message did not take effect exactly once.
func TestBench(t *testing.T) {
	servers.Long(t)
	program := string(buildProgram(t))
	for _, c := range []struct {
		name   string
		url    func(*testing.T) string
		styles []string // besides those that all databases have
	}{
		{"PostgreSQL", func(t *testing.T) string { return servers.PostgreSQL(t) }, []string{"database/sql", "hand-written", "no claim", "queued", "single"}},
		{"MariaDB", func(t *testing.T) string { return servers.MariaDB(t) }, []string{"minimal loop"}},
		{"MySQL", func(t *testing.T) string { return servers.MySQL(t) }, []string{"minimal loop"}},
		{"SQLite", func(t *testing.T) string { return "sqlite:" + filepath.Join(t.TempDir(), "bench.db") }, []string{"minimal loop"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			o := &installation{t: t, program: program, url: c.url(t)}
			var report struct {
				Cells []struct {
					Style string
					Rate  float64
				}
			}
			printed := o.call(0, "", "bench", "--clients", "4", "--rounds", "1", "--time", "200ms", "--duplicates", "30", "--failing", "5", "--lines", "3", "--json")
			if err := json.Unmarshal([]byte(printed), &report); err != nil {
				t.Fatal(err)
			}
			var styles []string
			for _, cell := range report.Cells {
				styles = append(styles, cell.Style)
				if cell.Rate <= 0 {
					t.Errorf("%s: %v messages a second", cell.Style, cell.Rate)
				}
			}
			for _, want := range append([]string{"ordinary", "batch", "batch-set"}, c.styles...) {
				if !slices.Contains(styles, want) {
					t.Errorf("no %q among %q", want, styles)
				}
			}
			if c.name == "PostgreSQL" {
				o.call(0, "1000 claims with UUIDv7 IDs", "bench", "--clients", "2", "--rounds", "1", "--time", "200ms", "--style", "ordinary", "--claims", "1000", "--ordered-ids")
			}
			o.call(2, "no style", "bench", "--style", "nonsense")
		})
	}
}
