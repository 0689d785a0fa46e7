package settings_test

import (
	"context"
	"errors"
	"maps"
	"sync/atomic"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/internal/operator/doctor"
	"github.com/yekbar-go/yekbar/internal/parts/claims"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/records/recovery"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/settings"
	"github.com/yekbar-go/yekbar/internal/storage/trail"
	"github.com/yekbar-go/yekbar/worker"
)

// restore loses the orders after kept. The charge "late" waits in the backup, and was made since.
func (s *site) restore(r release, kept, all int) {
	s.order(1, kept)
	s.plan(s.run(r), "late")
	backup := s.store.Backup()
	s.order(kept+1, all)
	must.Succeed(s, s.run(r).stop())
	s.store = backup
}

// A plainSource has no optional interface.
type plainSource struct{ broker.Source }

func (plainSource) Unwrap() any { return nil }

// slowSource takes its time to tell its positions.
type slowSource struct {
	broker.Source
	broker.Positioner
	takes time.Duration
}

// Unwrap hides the other abilities of membroker on purpose.
func (slowSource) Unwrap() any { return nil }

func (s slowSource) Positions(ctx context.Context) (map[string]string, error) {
	wait.For(ctx, s.takes)
	return s.Positioner.Positions(ctx)
}

func (s *site) slowly(r release, takes time.Duration) release {
	source := s.broker.Source("orders")
	r.source = slowSource{source, source.(broker.Positioner), takes}
	return r
}

// letters returns a source that has nothing to do with the orders.
func letters() broker.Source { return membroker.New(membroker.Config{}).Source("letters") }

func TestARestorePausesTheEffects(t *testing.T) {
	for name, c := range map[string]struct {
		release
		kept, all int
	}{
		"a few messages":          {release{}, 3, 6},
		"all messages":            {release{}, 0, 6},
		"more than it looks at":   {release{}, 3, 1100},
		"with an ID of one's own": {prefixed("a"), 3, 6},
	} {
		onSite(t, name, func(s *site) {
			s.restore(c.release, c.kept, c.all)
			s.wantRefusal(s.run(s.slowly(c.release, 3*time.Second)), "yekbar recover")
			s.wantPaused("charge", true)
			s.wantDoctor("was restored")
			if n := s.charged("late"); n != 1 {
				s.Errorf("%d charges", n)
			}
			s.run(release{effect: "not in the backup", source: letters(), consumer: "mail"})
			s.wantPaused("not in the backup", true)

			must.Succeed(s, s.store.ChangeSettings(s.Context(), "a survivor", func(c *settings.Settings, now time.Time) { c.LostAt = now }))
			s.run(release{effect: "a survivor", source: letters(), consumer: "mail"})
			s.wantPaused("a survivor", true)

			s.wantRefusal(s.run(c.release), "yekbar recover")
			s.wantPaused("charge", true)
			must.Succeed(s, settings.Recovered(s.Context(), s.store))
			must.Succeed(s, recovery.EndAlarm(s.Context(), s.store, ada))
			s.wantDoctor("")
		})
	}
	onSite(t, "but they wait only ten seconds for the check", func(s *site) {
		s.restore(release{}, 3, 6)
		s.run(s.slowly(release{}, 11*time.Second))
		if n := s.charged("late"); n != 2 {
			s.Errorf("%d charges, want the repeat that the wait prevents", n)
		}
	})
	onSite(t, "also if TakesOver was left in the code", func(s *site) {
		r := prefixed("a")
		r.worker = worker.Config{TakesOver: "left in"}
		s.restore(r, 3, 6)
		s.wantRefusal(s.run(r), "yekbar recover")
		s.wantPaused("charge", true)
		if n := s.charged("late"); n != 1 {
			s.Errorf("%d charges", n)
		}
	})
}

// failingOver loses the consumer's claims under a running worker.
type failingOver struct {
	*memtest.Store
	lost atomic.Bool
}

func (s *failingOver) hasLost(consumer string) bool { return s.lost.Load() && consumer == "stock" }

func (s *failingOver) Claim(ctx context.Context, consumer, id string) (yekbar.Claimed, error) {
	if s.hasLost(consumer) {
		return yekbar.Claimed{}, yekbar.ErrNoClaim
	}
	return s.Store.Claim(ctx, consumer, id)
}

func (s *failingOver) Trail() trail.Reader { return failingOverTrail{s.Store.Trail(), s} }

type failingOverTrail struct {
	trail.Reader
	store *failingOver
}

func (r failingOverTrail) Claims(ctx context.Context, keys []trail.ClaimKey) (map[trail.ClaimKey]trail.Claim, error) {
	found, err := r.Reader.Claims(ctx, keys)
	maps.DeleteFunc(found, func(key trail.ClaimKey, _ trail.Claim) bool { return r.store.hasLost(key.Consumer) })
	return found, err
}

func (r failingOverTrail) ClaimsOnBeat(ctx context.Context, keys []trail.ClaimKey) (map[trail.ClaimKey]trail.Claim, error) {
	return r.Claims(ctx, keys)
}

func TestALossOutlastsARestart(t *testing.T) {
	onSite(t, "over a broker that can't rewind", func(s *site) {
		plain := func() broker.Source { return plainSource{s.broker.Source("orders")} }
		store := &failingOver{Store: s.store}
		p := s.start(release{store: store, source: plain()})
		s.order(1, 3)
		s.pass(5 * time.Second)
		store.lost.Store(true)
		s.pass(5 * time.Second)
		s.wantRefusal(p, "the claim is gone")
		s.wantPaused("charge", true)

		s.pass(settings.ReportedFor + time.Hour)
		s.wantLog(s.run(release{source: plain()}), "consumer=stock found_by=stock")
		s.wantDoctor("was restored")
	})
}

func TestOtherGapsPauseNothing(t *testing.T) {
	// killed leaves the last orders without a stored position.
	killed := func(s *site, r release) {
		s.order(4, 9)
		must.Succeed(s, s.run(r).stop())
		must.Succeed(s, s.store.SavePositions(s.Context(), "stock", map[string]string{"orders": "7"}))
	}
	first := prefixed("a")
	for name, test := range map[string]func(*site){
		"an edited ID after a kill": func(s *site) {
			killed(s, first)
			s.wantRefusal(s.run(prefixed("b")), "a rewind would apply messages twice")
		},
		"its rollback": func(s *site) {
			s.confirm()
			killed(s, prefixed("b"))
			s.wantRefusal(s.run(first), "a rewind would apply messages twice")
		},
		"an edited ID beside a running worker": func(s *site) {
			s.start(first)
			s.pass(2500 * time.Millisecond)
			s.order(4, 6)
			s.pass(time.Second)
			s.wantRefusal(s.run(prefixed("b")), "other claim keys than before")
		},
		"a forgotten claim": func(s *site) {
			killed(s, first)
			must.Succeed(s, s.store.Forget(s.Context(), "stock", "a9", ada))
			s.wantRefusal(s.run(first), "a person has deleted it")
		},
		"messages that died while their IDs were unknown": func(s *site) {
			s.order(4, 5)
			s.run(release{config: yekbar.Config{ID: func(*yekbar.Message) (string, string, error) { return "", "", errors.New("no registry") }}})
			for h, err := range s.store.Held(s.Context(), yekbar.HeldFilter{Consumer: "stock", Limit: 1}) {
				must.Succeed(s, err)
				must.Succeed(s, s.store.Discard(s.Context(), "stock", h.MessageID, storage.AnyVersion, ada))
			}
			must.Succeed(s, s.store.SavePositions(s.Context(), "stock", map[string]string{"orders": "3"}))
			s.wantLog(s.run(first), "")
		},
		"a first takeover": func(s *site) {
			s.store = memtest.New()
			s.wantRefusal(s.run(release{consumer: "mail"}), "TakesOver")
		},
	} {
		onSite(t, name, func(s *site) {
			s.order(1, 3)
			s.run(first)
			test(s)
			s.wantPaused("charge", false)
		})
	}
}

// acceptGap is a person who accepts all acknowledged messages that have no claims.
func (s *site) acceptGap() {
	gap := settings.Gap{
		From: must.Get(s.store.Positions(s.Context(), "stock")),
		To:   must.Get(s.positioner().Positions(s.Context())),
	}
	must.Succeed(s, gap.Accept(s.Context(), s.store, "stock"))
}

// The saved position is the end of an accepted gap, so the message before it has no claim.
func TestAGapRightAfterAnAcceptedOne(t *testing.T) {
	first, edited := prefixed("a"), prefixed("b")
	acceptOne := func(s *site) {
		s.order(1, 3)
		s.run(first)
		s.oldProgram(4, 4)
		s.acceptGap()
	}
	// killed leaves the orders up to last without a stored position.
	killed := func(s *site, last int) {
		s.order(5, last)
		must.Succeed(s, s.run(first).stop())
		must.Succeed(s, s.store.SavePositions(s.Context(), "stock", map[string]string{"orders": "4"}))
	}

	onSite(t, "is a restore if earlier messages have claims", func(s *site) {
		acceptOne(s)
		s.oldProgram(5, 6)
		s.wantRefusal(s.run(first), "probably restored")
		s.wantPaused("charge", true)
	})
	onSite(t, "may be an edited ID if the broker has deleted the earlier messages", func(s *site) {
		acceptOne(s)
		killed(s, 6)
		s.broker.Trim("orders", 2)
		s.wantRefusal(s.run(edited), "a rewind would apply messages twice")
		s.wantPaused("charge", false)
	})
	onSite(t, "may be an edited ID if a killed worker has left many messages", func(s *site) {
		acceptOne(s)
		killed(s, claims.ShortScan+100)
		s.wantRefusal(s.run(edited), "a rewind would apply messages twice")
		s.wantPaused("charge", false)
	})
}

// Message 2 holds the position back until the claims of messages 1 and 3 are pruned.
func TestPrunedClaimsAreNoLoss(t *testing.T) {
	short := release{config: yekbar.Config{Retention: 4 * time.Minute}, worker: worker.Config{AllowShortRetention: "a test"}}
	for name, test := range map[string]func(s *site, waiting broker.Delivery){
		"before the position": func(s *site, _ broker.Delivery) {
			s.wantLog(s.run(short), "")
			s.wantDoctor("")
		},
		"after the position, which a killed worker has not stored": func(s *site, waiting broker.Delivery) {
			must.Succeed(s, waiting.Ack(s.Context()))
			if c := doctor.Compare(s.Context(), "stock", s.broker.Source("orders"), whole.Backend(s.store)); c.Missing != "" || !c.OthersHaveClaims {
				s.Errorf("doctor finds %+v", c)
			}
			s.wantLog(s.run(short), "")
			s.wantPaused("charge", false)
		},
		"but a newer message without a claim is one": func(s *site, waiting broker.Delivery) {
			s.order(5, 5)
			lost, err := s.broker.Source("orders").Receive(s.Context(), 1)
			must.Succeed(s, err)
			must.Succeed(s, errors.Join(waiting.Ack(s.Context()), lost[0].Ack(s.Context())))
			s.wantRefusal(s.run(short), "probably restored")
			s.wantPaused("charge", true)
		},
	} {
		onSite(t, name, func(s *site) {
			s.order(1, 1)
			s.run(short)
			s.order(2, 3)
			waiting, err := s.broker.Source("orders").Receive(s.Context(), 1)
			must.Succeed(s, err)
			p := s.start(short)
			for range 120 {
				s.pass(5 * time.Second)
				must.Succeed(s, waiting[0].Extend(s.Context()))
			}
			s.order(4, 4)
			s.pass(time.Second)
			must.Succeed(s, p.stop())
			test(s, waiting[0])
		})
	}
}
