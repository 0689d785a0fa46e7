package minutes

import (
	"fmt"
	"runtime/debug"
	"strings"
	"testing"
	"time"
)

func TestTopicsAreBounded(t *testing.T) {
	var seen topics
	for _, name := range []string{"", "orders", strings.Repeat("x", maxTopicBytes), "orders"} {
		seen.add(name)
	}
	for i := range 100 {
		seen.add(fmt.Sprint("orders.", i))
	}
	if all := seen.all(); len(all) != maxTopics || all[0] != "orders" || all[1] != "orders.0" {
		t.Errorf("got %q", all)
	}
}

func TestMemoryIsBoundedInAnEndlessOutage(t *testing.T) {
	now := time.Now()
	var all totals
	all.skipTo(now)
	for range 2 * Keep / time.Minute {
		now = now.Add(time.Minute)
		all.add(Reading{State: Running}, now)
	}
	most := int(Keep/time.Minute) + 1
	samples := len(all.samples)
	all.fold(now, now.Add(time.Hour), nil)
	all.fold(now, now.Add(2*time.Hour), nil)
	if samples > most || len(all.rows[0]) > most-60 {
		t.Errorf("%d samples and %d rows are kept, want only those of %v", samples, len(all.rows[0]), Keep)
	}
}

func TestTheDefaultRelease(t *testing.T) {
	const commit = "0123456789abcdef0123"
	for _, c := range []struct{ version, commit, want string }{
		{"v1.42.0", commit, "v1.42.0"},
		{"v1.42.0", "", "v1.42.0"},
		{"v0.0.0-20260504120000-0123456789ab+dirty", commit, "0123456789ab"},
		{"(devel)", commit, "0123456789ab"},
		{"(devel)", "", ""},
	} {
		info := &debug.BuildInfo{Main: debug.Module{Version: c.version}, Settings: []debug.BuildSetting{{Key: "vcs.revision", Value: c.commit}}}
		if got := releaseOf(info); got != c.want {
			t.Errorf("version %q, commit %q: got %q, want %q", c.version, c.commit, got, c.want)
		}
	}
}
