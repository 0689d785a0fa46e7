package released

import (
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/erasure"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// Its worker and its relay run meanwhile, on large tables.
func TestAReleaseCannotRestoreAnErasedMessage(t *testing.T) {
	servers.Long(t)
	r, by := buildRelease(t, "02aeab4"), yekbar.Actor{Name: "ada", Reason: "asked for"}
	drivers.These(t, append(onServers, "modernc"), func(t *testing.T, d drivers.Driver) {
		s, ctx := newSite(t, d, schema.Version), t.Context()
		s.fill(100_000)
		service := s.startShop(r.shop, d.SQL)
		s.mustGoOn(service)
		old := func(command, id, want string) {
			t.Helper()
			out, _ := runReleased(t, r.yekbar, "dead", command, "shop", id, "--reason", "a test", "--database", s.url)
			if !strings.Contains(string(out), want) {
				t.Errorf("yekbar dead %s %s: want %q in:\n%s", command, id, want, out)
			}
		}
		o, err := operate.New(s.store)
		must.Succeed(s, err)
		o.Thorough = true
		old("discard", "old-0-101", "discarded")
		for _, id := range []string{"old-0-101", "old-0-102"} {
			began := time.Now()
			plan, err := o.PlanErase(ctx, operate.EraseOptions{Query: erasure.Query{ID: id}, Force: true})
			must.Succeed(s, err)
			_, err = plan.Apply(ctx, by)
			must.Succeed(s, err)
			t.Logf("erasing took %v", time.Since(began))
			old("restore", id, "no discarded message")
		}
		began := time.Now()
		expired, err := s.store.Eraser().ExpireDead(ctx, erasure.Step{Consumer: "shop", Age: time.Millisecond, Limit: 100, By: by})
		t.Logf("a step of the expiry took %v", time.Since(began))
		if err != nil || len(expired) != 100 {
			t.Errorf("%d messages expired, with error %v; want 100", len(expired), err)
		}
		s.mustGoOn(service)
		must.Succeed(s, service.stop())
		s.wantEachStepOnce()
	})
}
