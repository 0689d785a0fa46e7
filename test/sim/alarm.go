package sim

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/records/recovery"
	"github.com/yekbar-go/yekbar/internal/storage/settings"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/worker"
)

// Two workers can find a restore before a person runs yekbar recover: one that starts too
// early, and one that has survived.

func isGap(err error) bool { return errors.Is(err, yekbar.ErrBehindBroker) }

// startTooEarly checks rule 16: a worker refuses a database that lacks the claim of a
// message between its stored position and the broker's.
func (w *world) startTooEarly() {
	var p *process
	var evident bool
	w.locked(func() {
		saved := must.Get(w.orders.db.Positions(background, w.storedName(consumerRole)))
		acknowledged := must.Get(collect(w.orders.positioner().Acknowledged(background, saved, 1000)))
		i := slices.IndexFunc(acknowledged, func(m *yekbar.Message) bool {
			it := w.itemOfMessage(m)
			return it.kind != "nameless" && it.twin == nil && it.done == 0 && !it.held
		})
		if i < 0 {
			return
		}
		w.log("*** the backup lacks %s, which is acknowledged", acknowledged[i].Payload)

		// TakesOver may have stayed in the code. It has lapsed if the backup shows the consumer at work.
		r := w.releases[0]
		hasClaims := must.Get(w.orders.db.HasClaims(background, w.storedName(consumerRole), time.Time{}))
		if len(saved) > 0 && hasClaims && !w.confirmed && !w.on["mistakes"] && pick(w.random, true, false) {
			r.takesOver = "a move long ago"
			w.occurred("TakesOver has lapsed")
		}

		p = w.newMistaken(&mistake{"a start before the recovery", r, consumerRole, yekbar.ErrBehindBroker.Error(), func() bool { return true }})
		p.exposed = pick(w.random, true, false)
		// With a function of the user, the gap may also come from other keys.
		evident = len(saved) > 0 && !w.confirmed && !slices.ContainsFunc(w.all, func(p *process) bool { return p.release.ownID || p.release.fallback })
	})
	if p == nil {
		return
	}
	p.runChecks()
	w.locked(func() {
		if evident && isGap(p.err) {
			p.checkAlarmed("alarm: at a start")
		}
	})
	sleep(time.Minute) // its requests end
}

// callsTooEarly reports whether the process calls the provider between a restore and its
// recovery. That can't be prevented once the service has stopped waiting for its consumer's
// checks, so the provider is out of reach then. It needs the lock.
func (p *process) callsTooEarly(id string) bool {
	if p.restored && time.Since(p.startedAt) < 10*time.Second {
		p.violate("no alarm", "%s calls %s before its consumer has checked the database", p.name, id)
	}
	return p.restored
}

// A survivor is a process that nobody stops for the restore. Its only consumer has applied
// one message, from a broker that can't deliver it again.
type survivor struct {
	*process
	ended <-chan struct{}
}

const survivorName = "stock"

func (w *world) startSurvivor() (s survivor) {
	w.locked(func() {
		s.process = w.newBareProcess(0, "survivor")
		db := *s.db // outlive replaces it
		s.db, s.sheltered = &db, true
	})
	b := membroker.New(membroker.Config{Capabilities: membroker.Typical()})
	must.Get(0, b.Publisher().Publish(background, []*yekbar.Message{{ID: "s1", Topic: survivorName}}))
	s.app = service.New(store{s.db, s.process}, service.Config{Logger: s.logger})
	s.app.Consume(survivorName, plainSource{b.Source(survivorName)}, doNothing, yekbar.Config{}, worker.Config{NoMinutes: true, Concurrency: 1})
	s.ended = s.start()
	return s
}

// A plainSource has no optional interface.
type plainSource struct{ broker.Source }

func (plainSource) Unwrap() any { return nil }

func doNothing(context.Context, any, *yekbar.Message) error { return nil }

// outlive connects the survivor to the restored database. It must raise the alarm if, and only
// if, its claim is gone.
func (s survivor) outlive() {
	var lost bool
	synctest.Wait() // its goroutines read the database's fields without the lock
	s.locked(func() {
		*s.db = *s.world.orders.db
		lost = s.commits[survivorName] > 0 && !must.Get(s.db.HasClaims(background, survivorName, time.Time{}))
		if lost {
			s.lostClaims = true
			s.mistake = &mistake{name: "a survivor", release: release{name: [2]string{survivorName}}, refusal: "the claim is gone"}
		}
		s.sheltered, s.exposed = false, pick(s.random, true, false)
	})
	select {
	case <-s.ended:
	case <-time.After(30 * time.Second):
	}
	s.locked(func() {
		if lost && (isGap(s.err) || s.troubledAt.IsZero()) {
			s.checkAlarmed("alarm: by a survivor")
		}
		s.suffer("kill")
	})
	sleep(writes.late)
}

func (s store) SetPaused(ctx context.Context, consumer string, paused bool, by yekbar.Actor) error {
	what := "resume "
	if paused {
		what = "pause "
	}
	if by == settings.Alarm() {
		s.p.locked(func() {
			if !s.p.lostClaims { // after a loss, an effect that is new may also pause itself
				s.p.checkAlarm()
			}
		})
	}
	return do(ctx, s.p, writes, what+consumer, func(ctx context.Context) error { return s.Database.SetPaused(ctx, consumer, paused, by) })
}

// The following methods need the lock.

func (p *process) checkAlarm() {
	p.log("*** %s: raises the alarm", p.name)
	if restored := p.lostClaims && p.restored; !restored && !p.looksRestored {
		p.violate("false alarm", "%s raises the alarm, but no claim is missing", p.name)
	}
}

// checkAlarmed checks that the alarm is stored and the effects are paused, unless the process
// has said that faults have prevented it.
func (p *process) checkAlarmed(occasion string) {
	if !p.troubledAt.IsZero() && strings.Contains(p.err.Error(), "may not be paused") {
		return
	}
	p.occurred(occasion)
	if p.openAlarm() == "" {
		p.violate("no alarm", "%s has not stored the alarm; its error is: %v", p.name, p.err)
	}
	for _, c := range must.Get(p.db.Consumers(background)) {
		if c.Subscription == effect.Subscription && !c.Paused && p.backupHasEffect {
			p.violate("no alarm", "%s has not paused %s", p.name, c.Name)
		}
	}
}

// openAlarm returns a consumer whose loss of claims is not recovered, or "".
func (w *world) openAlarm() string {
	if alarm := must.Get(recovery.ReadAlarm(background, w.orders.db)); alarm != nil {
		return alarm.FoundBy
	}

	// An alarm that is left in the settings would hold the effects that a person has paused.
	all, _, err := w.orders.db.ReadSettings(background)
	for _, name := range slices.Sorted(maps.Keys(must.Get(all, err))) {
		if s := all[name]; !s.LostAt.IsZero() && s.RecoveredAt.IsZero() {
			return name
		}
	}
	return ""
}
