package commands

import (
	"bytes"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestDemo(t *testing.T) {
	t.Parallel()
	program := buildProgram(t)
	t.Run("orders made up", program.testMadeUp)
	t.Run("passwords", program.testPasswords)
}

// The program works on MySQL with the settings of hosted servers.
func TestWithGTIDs(t *testing.T) {
	t.Parallel()
	servers.EachStrictMySQL(t, func(t *testing.T, server *servers.Server) {
		on := onMySQL
		on.url = server.NewDatabase
		o := on.install(t)
		o.call(0, "version", "migrate")
		if said := o.call(0, "MySQL", "doctor"); strings.Contains(said, "can't check this") {
			t.Error("the doctor could not check something")
		}
		o.call(0, "minimal loop", "bench", "--clients", "2", "--rounds", "1", "--time", "200ms")
		for _, flags := range [][]string{{"--effects"}, {"--broker", "sql:", "--two-services", "--second-database", o.url}} {
			r, status := demoProgram(o.program).demo(t, 5*time.Minute, nil, append(flags, "--database", o.url, "--orders", "200", "--kills", "6")...)
			if status != 0 || !r.Exact || r.Applied != 200 {
				t.Errorf("%v: exit status %d, %+v", flags, status, r)
			}
		}
		o.url = server.NewDatabase(t)
		o.exec("SET GLOBAL super_read_only = ON")
		o.call(4, "can't make tables yekbar_demo_*: Error 1290", "demo", "--database", o.url) // no right is missing
	})
}

var demoDatabases = []struct {
	name  string
	url   func(testing.TB) string
	naive string // a wrong consumer; only exists-check has its own SQL, so it runs in each dialect
}{
	{"PostgreSQL", servers.PostgreSQL, "exists-check"},
	{"MariaDB", servers.MariaDB, "exists-check"},
	{"MySQL", servers.MySQL, "ack-first"},
}

func (program demoProgram) testMadeUp(t *testing.T) {
	for _, d := range demoDatabases {
		t.Run(d.name, func(t *testing.T) {
			if d.name != "MySQL" {
				servers.Long(t) // TestMatrix has short tests on the others
			}
			database, broker := d.url(t), servers.NATS(t)
			rounds := 2 // the second round replaces the tables of the first one
			if testing.Short() {
				rounds = 1
			}
			for range rounds {
				r, status := program.demo(t, 3*time.Minute, nil, "--database", database, "--broker", broker, "--orders", "300", "--kills", "9")
				if status != 0 || !r.Exact || r.Applied != 300 || r.Kills != 9 || r.Duplicates == 0 || r.UnitsFound != r.UnitsExpected {
					t.Errorf("exit status %d, %+v", status, r)
				}
			}
			if testing.Short() {
				return // the tests in cmd/yekbar run the wrong consumers
			}
			r, status := program.demo(t, 3*time.Minute, nil, "--database", database, "--orders", "600", "--kills", "6", "--naive", d.naive)
			if status != 1 || r.Exact || r.UnitsFound == r.UnitsExpected {
				t.Errorf("%s: exit status %d, %+v", d.naive, status, r)
			}
		})
	}
}

// A realInput has the orders of a real shop. The file is not in the repository,
// but may be beside it.
type realInput struct {
	file, totals string // name, and SHA-256 of the totals
	orders       int64
}

var realDay = realInput{"retail-2010-12-01.ndjson.gz", "4562c36a31b329bb5716b44ff735eea7340aed6a9388f98cbc861808ab2e1f9a", 143}

func (r realInput) input() string {
	return filepath.Join("..", "..", "..", "..", "shared", "data", r.file)
}

// A database that refuses is named, its password is not.
func (program demoProgram) testPasswords(t *testing.T) {
	for _, d := range demoDatabases {
		right := d.url(t)
		scheme, _, _ := strings.Cut(right, "://")
		wrong := scheme + "://nobody:s3cr3t-w0rd" + right[strings.Index(right, "@"):]
		c := exec.CommandContext(t.Context(), string(program), "demo", "--database", wrong)
		out, err := c.CombinedOutput()
		if c.ProcessState.ExitCode() != 4 || bytes.Contains(out, []byte("s3cr3t")) || !bytes.Contains(out, []byte(strings.Replace(d.name, "MySQL", "MariaDB", 1))) {
			t.Errorf("%s: exit status %d, %v: %s", d.name, c.ProcessState.ExitCode(), err, out)
		}
	}
}
