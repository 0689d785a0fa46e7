package errortext

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Each entry of testdata has a mistake, its stored error, and its cause. They come from real
// servers. Read the difference after you have recorded them again:
//
//	go test ./test/program/console -run CommonMistakes -record
func TestErrorsOfRealDrivers(t *testing.T) {
	for _, driver := range []string{"pgxstore", "pgx", "pq", "mariadb", "mysql"} {
		table, err := os.ReadFile(filepath.Join("testdata", driver+".txt"))
		if err != nil {
			t.Fatal(err)
		}
		for entry := range strings.SplitSeq(string(table), "\n\n") {
			lines := strings.Split(entry, "\n")
			if got := Pattern(lines[1]); got != lines[2] || !Matches(lines[1], got) {
				t.Errorf("%s, %s:\n got %s\nwant %s", driver, lines[0], got, lines[2])
			}
		}
	}
}
