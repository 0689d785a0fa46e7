package outbox_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/outbox"
)

const (
	healthy         = "<nil>"
	databaseFails   = "calls of the database fail"
	destinationAway = "a destination is unavailable"
)

// stays checks that Health has this text all the time.
func (p *pod) stays(want string, d time.Duration) {
	p.t.Helper()
	for began := time.Now(); time.Since(began) < d; pass(50 * time.Millisecond) {
		err := p.relay.Health()
		if !strings.Contains(fmt.Sprint(err), want) || errors.Is(err, broker.ErrOutage) != (want == destinationAway) {
			p.t.Fatalf("Health after %v: %v; want %s", time.Since(began), err, want)
		}
	}
}

func TestHealthFollowsItsCause(t *testing.T) {
	type fault struct {
		calls, how string
		messages   int
		after      time.Duration
		want       string
	}
	faults := []fault{
		{"publish", "fail", 20, 5 * time.Second, destinationAway},
		{"publish", "hang", 20, 31 * time.Second, destinationAway},
		{"publish", "block", 20, 36 * time.Second, "a call of Publish is blocked"},
	}
	for _, how := range []string{"fail", "hang", "block"} {
		faults = append(faults, fault{databaseCalls, how, 0, 7 * time.Second, databaseFails})
		for call := range strings.FieldsSeq(databaseCalls) {
			faults = append(faults, fault{call, how, 20, 16 * time.Second, databaseFails})
		}
	}
	for _, f := range faults {
		t.Run(f.calls+" "+f.how, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t)
				p := l.pod(&recorder{}, outbox.RelayConfig{Keep: time.Hour})
				p.stays(healthy, time.Second)
				p.let(f.calls, f.how)
				l.add(many("k", f.messages)...)
				pass(f.after)
				p.stays(f.want, time.Minute)
				p.mend()
				pass(6 * time.Second)
				p.stays(healthy, 20*time.Second)
			})
		})
	}
}

// A paused relay has no lanes. It makes no call whose success could end these problems.
func TestHealthOfARelayThatLosesItsWork(t *testing.T) {
	for calls, want := range map[string]string{"publish": destinationAway, "next wake": databaseFails} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t)
			p := l.pod(&recorder{}, outbox.RelayConfig{})
			p.let(calls, "fail")
			l.add(many("k", 20)...)
			pass(10 * time.Second)
			p.stays(want, time.Second)
			if err := l.store.PauseRelays(t.Context(), true); err != nil {
				t.Fatal(err)
			}
			pass(25 * time.Second)
			p.stays(healthy, time.Minute)
		})
	}
}

func TestHealthAfterTheLastMessageIsDiscarded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		p := l.pod(&recorder{}, outbox.RelayConfig{})
		p.let("publish", "fail")
		l.add("k")
		pass(10 * time.Second)
		p.stays(destinationAway, time.Second)
		if err := p.Queue.Discard(t.Context(), 1, storage.AnyVersion, yekbar.Actor{Name: "ada", Reason: "a test order"}); err != nil {
			t.Fatal(err)
		}
		pass(10 * time.Second)
		p.stays(healthy, time.Minute)
		l.add("k")
		pass(10 * time.Second)
		p.stays(destinationAway, time.Second)
	})
}

func TestHealthRaisesNoFalseAlarm(t *testing.T) {
	limited := false
	for name, to := range map[string]*recorder{
		"quick":    {},
		"slow":     {delay: func() time.Duration { return 25 * time.Second }},
		"refusing": {answer: func(*yekbar.Message) error { return errors.New("refused") }},
		"limiting": {answer: func(*yekbar.Message) error {
			if limited = !limited; limited {
				return yekbar.RetryAfter(broker.ErrOutage, 20*time.Second)
			}
			return nil
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t)
				p := l.pod(to, outbox.RelayConfig{MaxAttempts: 2, Keep: time.Hour})
				hiccup := databaseCalls
				if name == "quick" {
					hiccup += " publish"
				}
				for range 12 {
					l.add("k")
					p.let(hiccup, "fail")
					p.stays(healthy, time.Second)
					p.mend()
					p.stays(healthy, 10*time.Second)
				}
			})
		})
	}
}

func TestPreparedWaitsForTheDatabase(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newLab(t).pod(&recorder{}, outbox.RelayConfig{})
		p.let(databaseCalls, "hang")
		for _, want := range []bool{false, true} {
			prepared := true
			select {
			case <-p.relay.Prepared():
			case <-time.After(time.Minute):
				prepared = false
			}
			if prepared != want {
				t.Errorf("prepared: %v, want %v", prepared, want)
			}
			p.mend()
		}
	})
}
