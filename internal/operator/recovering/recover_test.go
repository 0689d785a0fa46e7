package recovering_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/operator/recovering"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/testrun"
	"github.com/yekbar-go/yekbar/internal/records/recovery"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/settings"
	"github.com/yekbar-go/yekbar/outbox"
)

func generatedID(string) string { return rand.Text() }

// Each case also runs with yekbar effects restored, which must charge twice.
func TestRecoverChargesOnceWhenKeysDontHelp(t *testing.T) {
	testrun.Large(t)
	for name, change := range map[string]func(s *till, backup time.Time){
		"generated ID":      func(s *till, _ time.Time) { s.id = generatedID },
		"generated ID, Ask": func(s *till, _ time.Time) { s.id, s.config.Repeat, s.config.Ask = generatedID, 0, s.ask },
		"changed ID":        func(s *till, _ time.Time) { s.id = func(customer string) string { return customer } },
		"changed name":      func(s *till, _ time.Time) { s.charge, s.formerNames = "charge-card", []string{"charge"} },
		"changed name, same keys": func(s *till, backup time.Time) {
			s.charge, s.formerNames, s.options.SameKeysSince = "charge-card", []string{"charge"}, backup
		},
		"old backup": func(s *till, _ time.Time) { s.pass(keysLast) },
		"old backup, same keys": func(s *till, backup time.Time) {
			s.pass(keysLast)
			s.options.SameKeysSince = backup
		},
	} {
		prepare := func(s *till) {
			change(s, s.lose())
			s.ok(s.begin())
			s.start()
			s.pass(5 * time.Minute)
		}
		withTill(t, name, func(s *till) {
			prepare(s)
			s.order(1) // needs a person too
			s.ok(s.finish())
			s.order(1)
			s.wantExact(3)
		})
		withTill(t, name+", by hand", func(s *till) {
			prepare(s)
			s.ok(apply(s.operator().PlanRestored(s.Context(), s.charge)))
			must.Succeed(s, s.store.SetPaused(s.Context(), s.charge, false, onCall))
			s.settle()
			if n := s.calls()["charge c4"]; n != 2 {
				s.Errorf("%d charges, so the case has no hazard", n)
			}
		})
	}
}

func TestRecoverInTheMiddleOfARename(t *testing.T) {
	withTill(t, "waits for the move", func(s *till) {
		s.options.SameKeysSince = s.lose()
		s.ok(s.begin())
		s.start()
		s.pass(time.Minute)
		s.stop()
		s.charge, s.formerNames = "charge-card", []string{"charge"}
		err := s.store.Register(s.Context(), storage.Registration{Consumer: s.charge, FormerNames: s.formerNames, PauseFirst: true})
		if !errors.Is(err, settings.ErrMoveWaits) {
			s.Fatal(err)
		}
		s.fails(s.finish, operate.ErrPartly, "is being renamed")
		s.start()
		s.pass(time.Minute)
		s.ok(s.finish())
		s.wantExact(2)
	})
}

func TestRecoverWithSameKeysNeedsNoPerson(t *testing.T) {
	withTill(t, "Repeat", func(s *till) {
		s.options.SameKeysSince = s.lose()
		s.ok(s.begin())
		s.start()
		s.options.SameKeysSince = time.Time{} // it is remembered
		s.says(s.ok(s.finish()), "Unclear:map[charge:2]")
		s.wantExact(0)
	})
	withTill(t, "Ask", func(s *till) {
		s.config.Ask = s.ask
		s.options.SameKeysSince = s.lose()
		s.pass(keysLast)
		s.recoverAll()
		s.wantExact(0)
	})
}

func TestRecoverProtectsEffectsOfEffects(t *testing.T) {
	withTill(t, "ThenFunc", func(s *till) {
		s.receipt = "then"
		s.lose()
		s.order(1) // was never charged, so its receipt needs no person
		s.recoverAll()
		s.order(1)
		s.wantExact(3 + 2)
	})
	withTill(t, "ThenFunc, same keys", func(s *till) {
		s.receipt = "then"
		s.options.SameKeysSince = s.lose()
		s.recoverAll()
		s.wantExact(2)
	})
	for _, sameKeys := range []bool{false, true} {
		withTill(t, fmt.Sprint("many of them pause nothing, same keys: ", sameKeys), func(s *till) {
			const lost = 30 // more than worker.Config.FailureLimit
			s.receipt = "then"
			s.start()
			s.order(1)
			backup := s.store.Backup()
			if sameKeys {
				s.options.SameKeysSince = time.Now()
			}
			s.order(lost)
			s.restore(backup)
			s.recoverAll()

			for h, err := range s.store.Held(s.Context(), yekbar.HeldFilter{Consumer: s.charge, Reason: yekbar.ReasonUnknown}) {
				must.Succeed(s, err)
				must.Succeed(s, s.store.EffectDone(s.Context(), h.Consumer, h.MessageID, storage.AnyVersion, nil, onCall))
			}
			s.pass(time.Minute)

			all := must.Get(s.store.Consumers(s.Context()))
			receipts := all[slices.IndexFunc(all, func(c yekbar.ConsumerStatus) bool { return c.Name == "receipt" })]
			if receipts.Dead != lost || receipts.SelfPauseReason != "" {
				s.Errorf("%d receipts are unknown, want %d; the reason of a self-pause is %q", receipts.Dead, lost, receipts.SelfPauseReason)
			}
		})
	}
	withTill(t, "through the outbox", func(s *till) {
		s.receipt = "consumer"
		s.lose()
		s.options.NoRewind, s.options.KeepPaused = []string{"paid"}, []string{"receipt"}
		must.Succeed(s, s.store.SavePositions(s.Context(), "paid", map[string]string{"paid": "4"})) // as if its broker kept nothing
		s.recoverAll()
		s.wantPaused("receipt")
		s.options.KeepPaused = nil
		s.fails(s.finish, operate.ErrPartly, "charge has calls that are not finished")
		s.settle()
		s.ok(s.finish())
		s.wantExact(2)
	})
}

var errKilled = errors.New("killed")

// A dyingStore fails after a number of writes.
type dyingStore struct {
	*memtest.Store
	writes int
}

func (d *dyingStore) write(do func() error) error {
	if d.writes == 0 {
		return errKilled
	}
	d.writes--
	return do()
}

func (d *dyingStore) Record(ctx context.Context, e yekbar.AuditEntry) error {
	return d.write(func() error {
		// The second write stands for the broker's, which follows the entry of a rewind.
		return errors.Join(d.Store.Record(ctx, e), d.write(ctx.Err))
	})
}

func (d *dyingStore) SetPaused(ctx context.Context, name string, paused bool, by yekbar.Actor) error {
	return d.write(func() error { return d.Store.SetPaused(ctx, name, paused, by) })
}

func (d *dyingStore) AssumeCalledSince(ctx context.Context, name, id string, since time.Time) error {
	return d.write(func() error { return d.Store.AssumeCalledSince(ctx, name, id, since) })
}

func (d *dyingStore) Hold(ctx context.Context, h *yekbar.HeldMessage, version yekbar.Version) (bool, error) {
	if err := d.write(ctx.Err); err != nil {
		return false, err
	}
	return d.Store.Hold(ctx, h, version)
}

// At each kill a backup is made too, and restored when the recovery is over.
func TestRecoverGoesOnAfterAKillAtEachWrite(t *testing.T) {
	testrun.Large(t)
	for writes, killed := 0, true; killed && !t.Failed(); writes++ {
		killed = false
		withTill(t, fmt.Sprint(writes), func(s *till) {
			s.id, s.receipt = generatedID, "then"
			s.lose()
			store := &dyingStore{s.store, writes}
			o, err := operate.New(store)
			must.Succeed(s, err)
			backup := s.store.Backup()
			run := func(plan func(context.Context, *operate.Operator, recovering.Options) (*operate.Plan[recovering.Result], error)) {
				_, err := apply(plan(s.Context(), o, s.options))
				if errors.Is(err, errKilled) {
					killed, store.writes, backup = true, -1, s.store.Backup()
					s.pass(time.Minute)
					_, err = apply(plan(s.Context(), o, s.options))
				}
				must.Succeed(s, err)
			}
			run(recovering.PlanBegin)
			s.start()
			run(recovering.PlanFinish)
			s.order(1)
			s.wantExact(4)
			s.restore(backup)
			s.recoverAll()
			s.wantExact(6)
		})
	}
}

func TestRecoverWaitsForTheBacklog(t *testing.T) {
	withTill(t, "stopped workers", func(s *till) {
		s.lose()
		s.ok(s.begin())
		s.fails(s.finish, operate.ErrPartly, "orders has messages in its broker")
		s.box, _ = outbox.New(s.store, outbox.Config{})
		s.addToOutbox(s.nextOrder())
		s.fails(s.finish, operate.ErrPartly, "messages wait in the outbox")
		s.wantPaused("charge", "receipt")
		s.options.IgnoreBacklog = true
		s.says(s.ok(s.finish()), "orders has messages in its broker")
		s.wantPaused()
	})
	for want, failure := range map[string]error{
		"orders has parked messages": yekbar.RetryAfter(errKilled, time.Hour),
		"died during the recovery":   yekbar.Permanent(errKilled),
	} {
		withTill(t, want, func(s *till) {
			s.lose()
			s.ok(s.begin())
			s.failure = failure
			s.start()
			s.fails(s.finish, operate.ErrPartly, want)
		})
	}
	withTill(t, "a broker without positions", func(s *till) {
		s.lose()
		s.options.Brokers[0].Source = struct{ broker.Source }{s.broker.Source("orders")}
		s.says(s.ok(s.begin()), "Have its producers resend")
		s.fails(s.finish, operate.ErrPartly, "orders has had no worker")
	})
	withTill(t, "a killed worker's position arrives late", func(s *till) {
		s.lose()
		s.ok(s.begin())
		s.start()
		s.pass(time.Minute)
		must.Succeed(s, s.store.SavePositions(s.Context(), "orders", map[string]string{"orders": "3"}))
		s.fails(s.finish, operate.ErrPartly, "restart one of its workers")
		s.start()
		s.ok(s.finish())
		s.wantExact(2)
	})
	withTill(t, "restored again", func(s *till) {
		s.lose()
		s.ok(s.begin())
		backup := s.store.Backup()
		s.recoverAll()
		s.restore(backup)
		s.start()
		s.fails(s.finish, operate.ErrPartly, "has not saved")
	})
}

func TestRecoverEndsOnlyItsOwnPausesAndTheAlarm(t *testing.T) {
	withTill(t, "pauses", func(s *till) {
		s.lose()
		ctx := s.Context()
		must.Succeed(s, s.store.SetPaused(ctx, "receipt", true, yekbar.Actor{Name: "yekbar", Reason: "wrong template"}))
		must.Succeed(s, s.store.SetPaused(ctx, "charge", true, settings.Alarm()))
		must.Succeed(s, s.store.ChangeSettings(ctx, "orders", func(s *settings.Settings, now time.Time) { s.LostAt = now }))
		s.says(s.recoverAll(), "receipt stays paused, by yekbar: wrong template")
		s.wantPaused("receipt")
		if all, _, err := settings.Read(ctx, s.store); err != nil || all["orders"].RecoveredAt.IsZero() {
			s.Errorf("the loss is not noted as recovered: %v", err)
		}
	})
}

func TestRecoverWhatIsNewerThanTheBackup(t *testing.T) {
	withTill(t, "consumer and effect", func(s *till) {
		s.id = generatedID
		backup := s.store.Backup()
		s.start()
		s.order(2)
		s.restore(backup)
		s.fails(s.begin, operate.ErrRefused, "orders:orders=0")
		s.options.To, s.options.ApplyAgain = map[string]map[string]string{"orders": {"orders": "0"}}, true
		s.recoverAll()
		s.wantExact(2)
	})
}

func TestRecoverAtTheWrongMoment(t *testing.T) {
	withTill(t, "in order", func(s *till) {
		s.lose()
		s.fails(s.finish, operate.ErrRefused, "no recovery has begun")
		s.ok(s.begin())
		s.start()
		s.pass(time.Minute)
		s.says(s.ok(s.begin()), "with --finish")
		_, err := s.operator().PlanPause(s.Context(), "charge", false)
		s.says(fmt.Sprint(err), "yekbar recover --finish")
		s.ok(s.finish())
		s.says(s.ok(s.finish()), "nothing was changed")
		s.fails(s.begin, operate.ErrRefused, "still runs")
		s.wantExact(2)

		s.stop()
		s.says(s.ok(s.begin()), "--cancel")
		s.start()
		s.order(1)
		s.ok(apply(recovering.PlanCancel(s.Context(), s.operator())))
		s.wantExact(0)
	})
}

func TestRecoverNeedsEveryBroker(t *testing.T) {
	withTill(t, "two consumers", func(s *till) {
		s.receipt = "consumer"
		s.lose()
		s.fails(s.begin, operate.ErrRefused, `no --broker is that of consumer "paid"`)
		s.wantPaused()
		s.addBroker("paid")
		s.options.To = map[string]map[string]string{"orders": {"orders": "3"}} // later than the saved one
		s.recoverAll()
		s.wantExact(4)
	})
}

func TestAWorkerEndsAPauseThatCameTooLate(t *testing.T) {
	withTill(t, "after the finish", func(s *till) {
		s.lose()
		s.recoverAll()
		must.Succeed(s, recovery.Recover.Pause(s.Context(), s.store, "charge", onCall))
		s.start()
		s.wantExact(2)
	})
}

func TestPauseAllStopsACopy(t *testing.T) {
	for _, running := range []bool{false, true} {
		withTill(t, fmt.Sprint("running ", running), func(s *till) {
			if running {
				s.start()
				s.pass(time.Minute)
			}
			must.Succeed(s, s.store.SetPaused(s.Context(), "receipt", true, onCall))
			s.ok(apply(s.operator().PlanPauseAll(s.Context(), true)))
			if !running {
				s.start()
			}
			s.pass(20 * time.Second)
			s.addToOutbox(s.nextOrder())
			s.order(1)
			s.wantPaused("charge", "orders", "receipt")
			if published := len(s.broker.Messages("orders")); published != 1 || len(s.calls()) > 0 {
				s.Errorf("%d orders are published, want 1; calls: %v", published, s.calls())
			}
			s.fails(s.begin, operate.ErrRefused, "as in a copy")

			s.ok(apply(s.operator().PlanPause(s.Context(), "orders", false)))
			s.start()
			s.pass(time.Minute)
			s.wantPaused("charge", "receipt")

			s.says(s.ok(apply(s.operator().PlanPauseAll(s.Context(), false))), "receipt stays paused")
			must.Succeed(s, s.store.SetPaused(s.Context(), "receipt", false, onCall))
			s.wantExact(0)
		})
	}
}

func TestResumeAllLeavesEffectsPausedAfterARestore(t *testing.T) {
	pauseAll := func(s *till, paused bool) { s.ok(apply(s.operator().PlanPauseAll(s.Context(), paused))) }
	withTill(t, "with an alarm", func(s *till) {
		s.lose()
		pauseAll(s, true)
		s.start()
		s.pass(time.Minute)
		pauseAll(s, false)
		s.wantPaused("charge", "receipt")
	})
	withTill(t, "that the recovery has not seen", func(s *till) {
		s.lose()
		s.ok(s.begin())
		must.Succeed(s, s.store.Register(s.Context(), storage.Registration{Consumer: "refund", Subscription: recovery.Effects}))
		pauseAll(s, true)
		pauseAll(s, false)
		s.wantPaused("charge", "receipt", "refund")
		s.start()
		s.ok(s.finish())
		s.wantExact(2)
	})
}
