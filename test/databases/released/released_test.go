package released

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
)

// versions returns the schema versions of the stored databases.
func versions(t *testing.T) (all []int) {
	t.Helper()
	dirs, err := filepath.Glob(filepath.Join("testdata", "[0-9]*"))
	if err != nil {
		t.Fatal(err)
	}
	for _, dir := range dirs {
		v, err := strconv.Atoi(filepath.Base(dir))
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, v)
	}
	for _, released := range []int{3, 4, 6, 9, 11, 13} {
		if !slices.Contains(all, released) {
			t.Fatalf("testdata has the versions %v, and lacks the released version %d", all, released)
		}
	}
	return all
}

func read(t testing.TB, path ...string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(path...))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// Each released database must work after it was migrated.
func TestDatabases(t *testing.T) {
	for _, version := range versions(t) {
		for _, server := range allServers() {
			d := server.dialect
			text := read(t, "testdata", strconv.Itoa(version), string(d)+".sql")
			if !strings.HasPrefix(text, migration(t, d, 0, version)) {
				t.Errorf("%s: the migrations up to version %d have changed since that version was released; restore them", d, version)
			}
			for name, over := range stores[d] {
				t.Run(strings.Join([]string{strconv.Itoa(version), server.name, name}, " "), func(t *testing.T) {
					t.Parallel()
					p := server.open(t)
					p.exec(t, text)
					over(t, p)
					if version >= 9 && d == schema.PostgreSQL {
						isNew := []bool{p.claimFromSQL(t, "applied"), p.claimFromSQL(t, "new")}
						equal(t, "the claims from SQL of an applied and of a new message", isNew, []bool{false, true})
					}
				})
			}
		}
	}
}

// aboutTheServer matches recorded statements that read none of the tables, and can fail on
// MySQL. The release asks it for another variable. Its PROCESSLIST depends on other tests.
var aboutTheServer = regexp.MustCompile(`@@tx_isolation|information_schema\.PROCESSLIST`)

// Statements of the release's workers and relays must work on the migrated tables,
// because these run beside new ones while a service is deployed.
func TestStatements(t *testing.T) {
	version := slices.Max(versions(t))
	for _, server := range allServers() {
		d := server.dialect
		t.Run(server.name, func(t *testing.T) {
			t.Parallel()
			p := server.open(t)
			p.exec(t, migration(t, d, 0, version))
			if err := sqlstore.New(p.guarded(t), p.store, sqlstore.Config{}).Migrate(t.Context()); err != nil {
				t.Fatal(err)
			}
			var oldest int
			if err := p.db.QueryRowContext(t.Context(), "SELECT min_compatible FROM "+schema.Names{}.Table(d, schema.SchemaVersion)).Scan(&oldest); err != nil {
				t.Fatal(err)
			}
			if oldest > version {
				t.Errorf("the migrated tables refuse releases below version %d, but workers of version %d may run while the tables are migrated; migrations may only add things", oldest, version)
			}
			n := 0
			lines := json.NewDecoder(strings.NewReader(read(t, "testdata", strconv.Itoa(version), string(d)+".jsonl")))
			lines.UseNumber()
			for ; ; n++ {
				var s statement
				if err := lines.Decode(&s); errors.Is(err, io.EOF) {
					break
				} else if err != nil {
					t.Fatal(err)
				}
				if aboutTheServer.MatchString(s.SQL) && drivers.IsMySQL(t, p.db) {
					continue
				}
				if err := p.try(t.Context(), s); err != nil {
					t.Errorf("the release executes this statement, which fails on the migrated tables with error %v: %s", err, s.SQL)
				}
			}
			if n < 50 {
				t.Errorf("testdata has only %d recorded statements, want more", n)
			}
		})
	}
}

// A released migration must not change: it has run in users' databases, which would
// not get the change.
func TestMigrationsStay(t *testing.T) {
	lines := strings.Split(strings.TrimSpace(read(t, "testdata", "migrations.sha256")), "\n")
	if want := 2 * slices.Max(versions(t)) * len(schema.Dialects()); len(lines) < want {
		t.Errorf("migrations.sha256 lists %d migrations, want at least the %d of the last release", len(lines), want)
	}
	for _, line := range lines {
		want, file, ok := strings.Cut(line, "  ")
		if !ok {
			t.Fatalf("migrations.sha256 has the line %q, want a checksum and a file", line)
		}
		text, err := os.ReadFile(filepath.Join("..", "..", "..", "store", "schema", "migrations", filepath.FromSlash(file)))
		if err != nil {
			t.Errorf("a released migration is missing: %v", err)
			continue
		}
		sum := sha256.Sum256(bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n")))
		if got := hex.EncodeToString(sum[:]); got != want {
			t.Errorf("store/schema/migrations/%s has changed since it was released; restore it, and write a new migration", file)
		}
	}
}
