package redis_test

import (
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestStreamKeepsLonger(t *testing.T) {
	t.Parallel()
	s := newSubscription(t, servers.Redis(t), servers.LongLease)
	source := s.source(t)
	check := func(state string, want bool) {
		t.Helper()
		if cause, err := source.KeepsLonger(t.Context(), time.Hour); err != nil || (cause.Text != "") != want {
			t.Errorf("%s: KeepsLonger returned %q, %v", state, cause, err)
		}
	}
	check("empty", false)

	old := time.Now().Add(-2 * time.Hour).UnixMilli()
	do(t, s.client, "XADD", s.config.Stream, old, "data", "x")
	s.publish(t, 1)
	check("an old entry", true)

	do(t, s.client, "XTRIM", s.config.Stream, "MINID", old+1)
	check("trimmed", false)
}
