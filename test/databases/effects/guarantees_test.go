package effects_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/test/harness/subprocess"
)

// TestEffectsOnRealDatabases checks each guarantee with the package effect. Then an
// implementation that makes one mistake must fail the same check.
func TestEffectsOnRealDatabases(t *testing.T) {
	t.Parallel()
	drivers.EachWithMySQL(t, func(t *testing.T, d drivers.Driver) {
		d = d.Migrated()
		for i, g := range guarantees {
			t.Run(g.name, func(t *testing.T) {
				if d.Second && i > 0 {
					servers.Long(t)
				}
				t.Parallel()
				if err := g.test(newSite(t, d, service{})); err != nil {
					t.Error(err)
				}
				if d.Name == "pgx" {
					if err := g.test(newSite(t, d, service{PGX: true})); err != nil {
						t.Errorf("with pgxstore: %v", err)
					}
				}
				if err := g.test(newSite(t, d, service{Mistake: g.mistake})); err != nil {
					t.Logf("noticed an implementation that %s: %v", g.mistake, err)
				} else {
					t.Errorf("an implementation was not noticed that %s", g.mistake)
				}
			})
		}
	})
}

// A guarantee is tested by a function that returns an error if it is broken.
type guarantee struct {
	name    string
	mistake mistake
	test    func(*site) error
}

var guarantees = []guarantee{
	{"an effect is planned if, and only if, its transaction commits", plansFirst, func(s *site) error {
		bank := s.startBank(func(bankCall) bool { return true })
		p := s.start(nil, effect.Config{})
		p.place("refused", errors.New("sold out"))
		p.place("accepted", nil)
		p.settle()
		return bank.wantCalls("accepted")
	}},
	{"each call has the key that was stored with the plan", changesKeys, func(s *site) error {
		bank := s.startBank(func(c bankCall) bool { return c.number > 2 })
		p := s.start(nil, effect.Config{Repeat: 24 * time.Hour})
		p.place("o1", nil)
		stored := p.held("o1").Message.Header.Get("Idempotency-Key")
		for calls := range 3 {
			s.start(nil, effect.Config{Repeat: 24 * time.Hour}).runUntil("the bank gets another call", bank.got(calls+1))
			s.later(time.Hour)
		}
		for _, c := range bank.all() {
			if c.key == "" || c.key != stored {
				return fmt.Errorf("a call had the key %q, but %q was stored", c.key, stored)
			}
		}
		return nil
	}},
	{"without Config.Repeat, a process that is killed during the call leaves one call", recordsLater, func(s *site) error {
		killed := make(chan struct{})
		bank := s.startBank(func(c bankCall) bool {
			if c.number == 1 {
				s.await(killed)
			}
			return true
		})
		p := s.start(nil, effect.Config{})
		p.place("o1", nil)
		s.TakesOnce = true
		other := subprocess.Start(s, workerRole, s.service)
		await.True(s, patience, "the bank gets a call", bank.got(1))
		if err := other.Kill(); err != nil {
			s.Fatal(err)
		}
		close(killed)
		s.later(time.Hour)
		p.settle()
		return errors.Join(bank.wantCalls("o1"), p.wantUnknown("o1"))
	}},
	{"no call is repeated later than Config.Repeat after the first one", countsFromLast, func(s *site) error {
		bank := s.startBank(func(bankCall) bool { return false })
		p := s.start(nil, effect.Config{Repeat: time.Hour})
		p.place("o1", nil)
		for range 2 { // at once, and after 40 minutes
			p.runUntil("the bank gets another call", bank.got(len(bank.all())+1))
			s.later(40 * time.Minute)
		}
		repeated := bank.got(len(bank.all()) + 1)
		p.runUntil("the effect is decided", func() bool { return repeated() || p.held("o1").State == yekbar.StateDead })
		if repeated() {
			return errors.New("the bank got a call 80 minutes after the first one")
		}
		return p.wantUnknown("o1")
	}},
	{"a change that fails repeats no call", callsInChange, func(s *site) error {
		bank := s.startBank(func(bankCall) bool { return true })
		failed := make(chan struct{}, 100)
		p := s.start(func(context.Context, tx, *effect.Call, []byte) error {
			failed <- struct{}{}
			return errors.New("a bug")
		}, effect.Config{})
		p.place("o1", nil)
		p.runUntil("the change fails", func() bool { return len(failed) > 0 })
		s.later(time.Hour)
		s.start(func(ctx context.Context, tx tx, c *effect.Call, answer []byte) error {
			return s.database.Add(ctx, tx, string(answer), 1)
		}, effect.Config{}).settle()
		if n, err := s.database.Read(s.Context(), "charged o1"); err != nil || n != 1 {
			return fmt.Errorf("the change was made %d times: %w", n, err)
		}
		return bank.wantCalls("o1")
	}},
	{"replaying an unclear effect repeats no call", replayForgets, func(s *site) error {
		bank := s.startBank(func(c bankCall) bool { return c.number > 1 })
		p := s.start(nil, effect.Config{})
		p.place("o1", nil)
		p.settle()
		if err := p.wantUnknown("o1"); err != nil {
			return err
		}
		store := whole.Backend(p.store)
		if err := store.ReplayAnyway(s.Context(), effectName, "o1", storage.AnyVersion, nil, yekbar.Actor{Name: "ann", Reason: "a test"}); err != nil {
			s.Fatal(err)
		}
		p.settle()
		return errors.Join(bank.wantCalls("o1"), p.wantUnknown("o1"))
	}},
	{"a cut connection repeats no call", repeatsRequests, func(s *site) error {
		// The client of net/http repeats a request only if its connection was used before.
		bank := s.startBank(func(c bankCall) bool { return !c.reused })
		p := s.start(nil, effect.Config{})
		var orders []string
		for len(orders) < 20 && !slices.ContainsFunc(bank.all(), func(c bankCall) bool { return c.reused }) {
			orders = append(orders, fmt.Sprint("o", len(orders)+1))
			p.place(orders[len(orders)-1], nil)
			p.settle()
		}
		return errors.Join(bank.wantCalls(orders...), p.wantUnknown(orders[len(orders)-1]))
	}},
	{"effects of one key keep the order in which they were planned", reversesOrder, func(s *site) error {
		bank := s.startBank(func(c bankCall) bool { return c.order != "o1" || c.number > 1 })
		p := s.start(nil, effect.Config{Repeat: 24 * time.Hour})
		err := p.inTx(func(ctx context.Context, tx tx) (err error) {
			for _, order := range []string{"o1", "o3", "o2"} {
				err = errors.Join(err, p.charges.Plan(ctx, tx, &yekbar.Message{ID: order, OrderingKey: "ann"}))
			}
			return err
		})
		if err != nil {
			s.Fatal(err)
		}
		p.settle()
		return bank.wantCalls("o1", "o1", "o3", "o2")
	}},
	{"of two processes that ask the bank, one begins the next call", asksOnce, oneOfTwoCalls},
}

// oneOfTwoCalls lets two processes ask the bank about the same call at the same time.
// Both learn that it did nothing. While the first one makes the next call, the second
// one must not begin another.
func oneOfTwoCalls(s *site) error {
	answer := make(chan struct{})
	bank := s.startBank(func(c bankCall) bool {
		if c.number == 2 {
			s.await(answer)
		}
		return c.number > 1
	})
	learns := [2]chan struct{}{make(chan struct{}), make(chan struct{})}
	var asked atomic.Int32
	c := effect.Config{Ask: func(context.Context, *effect.Call) ([]byte, bool, error) {
		s.await(learns[asked.Add(1)-1])
		return nil, false, nil
	}}
	s.TakesOnce = true
	p := s.start(nil, c)
	p.place("o1", nil)
	p.runUntil("the bank gets a call", bank.got(1))
	var waits [2]func()
	for i := range waits {
		s.later(time.Hour) // now another process may take the charge, and ask
		stop, wait := s.start(nil, c).run()
		await.True(s, patience, "another process asks", func() bool { return int(asked.Load()) > i })
		stop()
		waits[i] = wait
	}
	close(learns[0])
	await.True(s, patience, "the bank gets another call", bank.got(2))
	close(learns[1])
	waits[1]()
	close(answer)
	waits[0]()
	return bank.wantCalls("o1", "o1")
}
