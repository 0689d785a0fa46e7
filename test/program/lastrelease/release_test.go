package lastrelease

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"testing"

	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// releases has the commits whose tests must pass, the last one first. With fewer passed tests than
// atLeast, the selection is broken.
var releases = []struct {
	commit  string
	atLeast int
}{
	{"d833b7bc", 580},
	{"f734c3b5", 510},
}

func TestMain(m *testing.M) { os.Exit(servers.Main(m)) }

func TestReleasedTestsPassWithTodaysLibraries(t *testing.T) {
	servers.Long(t)
	for _, release := range releases {
		t.Run(release.commit, func(t *testing.T) {
			// The tests of the examples create their own databases on these servers.
			env := []string{
				servers.KindPostgreSQL.Variable() + "=" + servers.PostgreSQL(t),
				servers.KindMariaDB.Variable() + "=" + servers.MariaDB(t),
			}
			o := goTest(t, newWorkspace(t, release.commit), env, "-short", "./...")

			for _, problem := range o.problems(acceptedFor(release.commit)) {
				t.Error(problem)
			}
			passed := countTests(o.passed)
			t.Logf("%d tests have passed, and %d were skipped; %d tests or subtests have failed", passed, countTests(o.skipped), len(o.failed))
			if passed < release.atLeast {
				t.Errorf("only %d tests have passed, want at least %d", passed, release.atLeast)
			}
		})
	}
}

// problems returns the failures that are not accepted, and the accepted failures that didn't occur.
func (o outcome) problems(accepted []acceptedFailure) []string {
	var problems []string
	unexplained := maps.Clone(o.failed)
	for _, a := range accepted {
		said, failed := o.failed[a.test]
		switch {
		case !failed:
			problems = append(problems, fmt.Sprintf("%s no longer fails; remove it from acceptedFailures (%s)", a.test, a.reason))
		case a.explains(said):
			delete(unexplained, a.test)
		}
	}

	for id, said := range unexplained {
		problems = append(problems, fmt.Sprintf("%s fails:\n%s", id, said))
	}
	slices.Sort(problems)
	return problems
}
