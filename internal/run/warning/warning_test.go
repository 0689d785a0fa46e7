package warning

import (
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestAWarningIsLoggedOnceAndLastsAsLongAsItsCause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s Set
		var out strings.Builder
		log := slog.New(slog.NewTextHandler(&out, nil))
		state, event := Warning{"a setting", "change it"}, Warning{"a message", "ask its sender"}
		want := func(all ...Warning) {
			t.Helper()
			if got := s.All(); !slices.Equal(got, all) {
				t.Fatalf("got %v, want %v", got, all)
			}
		}
		for range 2 {
			s.Raise(log, state)
			s.Saw(log, event)
			<-time.After(Lasts - time.Second)
			s.Saw(log, event)
			<-time.After(Lasts - time.Second)
			want(state, event)
			<-time.After(time.Second)
			want(state)
			s.Clear(state)
			want()
		}
		if strings.Count(out.String(), "\n") != 2 || !strings.Contains(out.String(), "a setting: change it") {
			t.Fatalf("want one line for each warning:\n%s", &out)
		}
	})
}
