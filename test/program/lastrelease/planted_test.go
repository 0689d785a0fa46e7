package lastrelease

import (
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/test/sim/overlay"
)

func TestAPlantedBreakIsFound(t *testing.T) {
	servers.Long(t)
	workspace := newWorkspace(t, releases[0].commit)

	for name, test := range map[string]struct{ old, new, want string }{
		"another status, with the same signatures": {
			old:  `newProblem(http.StatusUnprocessableEntity, "key-reused"`,
			new:  `newProblem(http.StatusConflict, "key-reused"`,
			want: "httpkey TestMistakesOfNaiveHandlersAreCaught",
		},
		"a panic": {
			old:  `return &problem{Type: problemTypes + name`,
			new:  `panic("planted"); return &problem{Type: problemTypes + name`,
			want: "panic: planted",
		},
		"a compile error": {
			old:  `return &problem{Type: problemTypes + name`,
			new:  `return &problem{Type: planted + name`,
			want: "undefined: planted",
		},
	} {
		t.Run(name, func(t *testing.T) {
			edit := overlay.Edit{File: "httpkey/problem.go", Old: test.old, New: test.new}
			planted := must.Get(overlay.Write(t.TempDir(), top, edit))

			o := goTest(t, workspace, nil, "-overlay", planted, "-run", "^TestMistakes", "./httpkey")
			if got := strings.Join(o.problems(nil), "\n"); !strings.Contains(got, test.want) {
				t.Errorf("want a problem with %q, got:\n%s", test.want, got)
			}
		})
	}
}

func TestAnAcceptedFailureMustOccurAsListed(t *testing.T) {
	id := testID{"worker", "TestLog"}
	list := []acceptedFailure{{test: id, says: "other words"}}
	const (
		listed = "    log_test.go:10: the log has other words\n"
		other  = "    log_test.go:20: a message is lost\n"
	)

	for name, test := range map[string]struct {
		failed   map[testID]string
		problems int
	}{
		"as listed":          {map[testID]string{id: listed}, 0},
		"for another reason": {map[testID]string{id: other}, 1},
		"for both reasons":   {map[testID]string{id: listed + other}, 1},
		"not at all":         {nil, 1},
	} {
		if got := (outcome{failed: test.failed}).problems(list); len(got) != test.problems {
			t.Errorf("%s: the problems are %q, want %d", name, got, test.problems)
		}
	}
}
