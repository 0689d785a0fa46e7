package lastrelease

import (
	"os"
	"testing"

	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// leastPassed is the number of the examples' tests that must run.
const leastPassed = 22

func TestMain(m *testing.M) { os.Exit(servers.Main(m)) }

func TestReleasedExamplesWorkWithTodaysLibraries(t *testing.T) {
	servers.Long(t)

	// The tests of the examples create their own databases on these servers.
	env := []string{
		servers.KindPostgreSQL.Variable() + "=" + servers.PostgreSQL(t),
		servers.KindMariaDB.Variable() + "=" + servers.MariaDB(t),
	}
	o := goTest(t, newWorkspace(t), env, "-short", "./...")

	for _, problem := range o.problems() {
		t.Error(problem)
	}
	passed := countTests(o.passed)
	t.Logf("%d tests have passed, and %d were skipped", passed, countTests(o.skipped))
	if passed < leastPassed {
		t.Errorf("only %d tests have passed, want at least %d", passed, leastPassed)
	}
}
