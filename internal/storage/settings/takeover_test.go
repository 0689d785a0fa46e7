package settings_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/operator/recovering"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/storage/settings"
	"github.com/yekbar-go/yekbar/worker"
)

var takingOver = release{worker: worker.Config{TakesOver: "a move"}}

// oldProgram publishes orders, and acknowledges them without claims.
func (s *site) oldProgram(first, last int) {
	for n := first; n <= last; n++ {
		s.order(n, n)
		ds, err := s.broker.Source("orders").Receive(s.Context(), 1)
		must.Succeed(s, err)
		must.Succeed(s, ds[0].Ack(s.Context()))
	}
}

func (s *site) positioner() broker.Positioner { return s.broker.Source("orders").(broker.Positioner) }

// rewind runs the command, and returns its warnings. to may be "".
func (s *site) rewind(to string, applyAgain bool) (string, error) {
	options := recovering.RewindOptions{Broker: s.positioner(), WorkersStopped: true, ApplyAgain: applyAgain}
	if to != "" {
		options.To = map[string]string{"orders": to}
	}
	plan, err := recovering.PlanRewind(s.Context(), must.Get(operate.New(s.store)), "stock", options)
	if err != nil {
		return "", err
	}
	r, err := plan.Apply(s.Context(), ada)
	if len(r.Warnings) == 0 {
		return "", err
	}
	return fmt.Sprint(r.Warnings), err
}

func (s *site) wantRewind(to string, applyAgain bool, warning string) {
	s.Helper()
	if got, err := s.rewind(to, applyAgain); err != nil || strings.Count(got, warning) != 1 {
		s.Fatalf("a rewind to %q warns %q, want %q; error: %v", to, got, warning, err)
	}
}

// wantBooked compares how often the new service has booked each order, from the first one on.
func (s *site) wantBooked(times ...int) {
	s.Helper()
	for i, want := range times {
		if got := s.booked(fmt.Sprint(i + 1)); got != want {
			s.Errorf("order %d was booked %d times, want %d", i+1, got, want)
		}
	}
}

func TestNothingGoesBehindATakeover(t *testing.T) {
	reset := func(s *site) {
		must.Succeed(s, s.positioner().Rewind(s.Context(), map[string]string{"orders": "0"}))
	}
	for name, test := range map[string]func(*site){
		"a rewind is refused": func(s *site) {
			if _, err := s.rewind("1", false); !errors.Is(err, operate.ErrRefused) || !strings.Contains(err.Error(), "orders=2") {
				s.Fatalf("the rewind returned %v", err)
			}
			s.wantRewind("2", false, "")
			s.wantLog(s.run(release{}), "")
			s.wantBooked(0, 0, 1, 1)
		},
		"unless a person insists": func(s *site) {
			s.wantRewind("1", true, "")
			s.wantLog(s.run(release{}), "")
			s.wantBooked(0, 1, 1, 1)
		},
		"a subscription that was reset is refused": func(s *site) {
			reset(s)
			s.wantRefusal(s.run(release{}), "would take effect again")
			s.wantRefusal(s.run(takingOver), "would take effect again")
			s.wantBooked(0, 0, 1, 1)
			s.wantPaused("charge", false)

			s.wantRewind("", true, "")
			s.wantLog(s.run(release{}), "")
			s.wantBooked(1, 1, 1, 1)
		},
		"also after a rename": func(s *site) {
			reset(s)
			s.wantRefusal(s.run(release{consumer: "goods", worker: worker.Config{FormerNames: []string{"stock"}}}), "would take effect again")
		},
		"a new topic has no such messages": func(s *site) {
			s.broker.Recreate("orders")
			s.order(5, 5)
			s.wantLog(s.run(release{}), "")
			s.wantBooked(0, 0, 1, 1, 1)
		},
		"a restore is still noticed": func(s *site) {
			backup := s.store.Backup()
			s.order(5, 5)
			s.run(release{})
			s.store = backup
			s.wantRefusal(s.run(release{}), "yekbar recover")
			s.wantPaused("charge", true)
			s.wantRewind("", false, "")
			s.run(release{})
			s.wantBooked(0, 0, 1, 1, 1)
		},
	} {
		onSite(t, name, func(s *site) {
			s.oldProgram(1, 2)
			s.order(3, 4)
			s.wantLog(s.run(takingOver), "")
			test(s)
		})
	}
}

// unassigned is the source of a worker that never gets a partition.
type unassigned struct{ slowSource }

// Unwrap hides the other abilities of membroker on purpose.
func (unassigned) Unwrap() any { return nil }

func (unassigned) Assignments() uint64 { return 0 }

func TestAStartThatComesTooEarly(t *testing.T) {
	onSite(t, "stores no position without an assignment", func(s *site) {
		s.oldProgram(1, 2)
		early := takingOver
		early.source = unassigned{s.slowly(early, 0).source.(slowSource)}
		s.wantLog(s.run(early), "")
		if saved := must.Get(s.store.Positions(s.Context(), "stock")); len(saved) > 0 {
			s.Errorf("it has stored %v", saved)
		}
	})
	onSite(t, "leads to no advice to rewind", func(s *site) {
		s.oldProgram(1, 2)
		s.wantLog(s.run(takingOver), "")
		s.oldProgram(3, 4)
		s.order(5, 5)
		s.wantLog(s.run(takingOver), "")
		s.wantBooked(0, 0, 0, 0, 1)
		if _, err := s.rewind("2", false); !errors.Is(err, operate.ErrRefused) {
			s.Errorf("a rewind to the early start returned %v", err)
		}
	})
	onSite(t, "and a rewind to its position warns", func(s *site) {
		s.oldProgram(1, 2)
		s.run(takingOver)
		s.oldProgram(3, 4)
		s.wantRewind("", false, "they take effect again")
	})
}

// An imported inbox may have all earlier messages, or only the last ones.
func TestARewindBehindAnImportWarns(t *testing.T) {
	onSite(t, "and is not refused", func(s *site) {
		s.oldProgram(1, 2)
		consumer := must.Get(yekbar.NewConsumer("stock", s.store, book, yekbar.Config{}))
		for _, id := range []string{"1", "2"} {
			must.Get(consumer.Process(s.Context(), &yekbar.Message{ID: id, Topic: "orders"}))
		}
		must.Succeed(s, s.store.ChangeSettings(s.Context(), "stock", func(c *settings.Settings, _ time.Time) { c.Import.WithoutSource = true }))

		s.order(3, 3)
		s.wantLog(s.run(release{}), "")
		s.wantRewind("0", false, "unless you have imported them")
		s.wantLog(s.run(release{}), "")
		s.wantBooked(1, 1, 1)
	})
}

// The messages before the gap have no claims either, but that is no sign of other keys.
func TestARestoreToJustAfterATakeover(t *testing.T) {
	onSite(t, "pauses the effects", func(s *site) {
		s.oldProgram(1, 2)
		s.run(takingOver)
		backup := s.store.Backup()
		s.order(3, 4)
		s.run(release{})

		s.store = backup
		s.wantRefusal(s.run(release{}), "probably restored")
		s.wantPaused("charge", true)
	})
}

func TestTakesOverLastsUntilTheMoveIsDone(t *testing.T) {
	takingOver := release{worker: worker.Config{TakesOver: "a move"}}
	begin := func(s *site) {
		s.oldProgram(101, 103)
		s.order(1, 3)
		s.wantLog(s.run(takingOver), "")
	}

	onSite(t, "the other program still acknowledges messages", func(s *site) {
		begin(s)
		s.oldProgram(104, 106)
		p := s.start(takingOver)
		s.pass(time.Second)
		s.oldProgram(107, 109)
		s.pass(time.Minute)
		s.wantLog(p, "")
	})
	onSite(t, "a worker is killed while the claim keys are switched", func(s *site) {
		begin(s)
		must.Succeed(s, s.store.SavePositions(s.Context(), "stock", map[string]string{"orders": "4"}))
		s.confirm()

		switched := takingOver
		switched.config.Scope = yekbar.ScopeTopic
		s.wantLog(s.run(switched), "")
	})
	onSite(t, "an edit of the ID after the move is refused", func(s *site) {
		takingOver := takingOver
		takingOver.config = prefixed("a").config
		s.oldProgram(101, 103)
		s.order(1, 3)
		s.wantLog(s.run(takingOver), "")

		takingOver.config = prefixed("b").config
		s.wantRefusal(s.run(takingOver), "other claim keys than before")
	})
}
