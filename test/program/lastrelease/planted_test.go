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
	workspace := newWorkspace(t)

	const call = "return h(ctx, tx, m, v)"
	for name, test := range map[string]struct{ instead, want string }{
		"another result, with the same signatures": {"_ = h(ctx, tx, m, v); " + call, "got 900 cents"},
		"a compile error":                          {"return h(ctx, tx, planted, v)", "undefined: planted"},
	} {
		t.Run(name, func(t *testing.T) {
			edit := overlay.Edit{File: "protoyekbar/decode.go", Old: call, New: test.instead}
			planted := must.Get(overlay.Write(t.TempDir(), top, edit))

			o := goTest(t, workspace, nil, "-overlay", planted, "./examples/moving/pricing")
			if got := strings.Join(o.problems(), "\n"); !strings.Contains(got, test.want) {
				t.Errorf("want a problem with %q, got:\n%s", test.want, got)
			}
		})
	}
}
