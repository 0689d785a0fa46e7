package advice

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/operator/recovering"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/internal/storage/trail"
	"github.com/yekbar-go/yekbar/worker"
	"github.com/yekbar-go/yekbar/yekbartest"
)

func TestAdviceOfMissingClaims(t *testing.T) {
	follow(t, []row{
		{
			name:  "a person has skipped a message",
			says:  "the database was probably restored",
			in:    refusal,
			cause: skipAnOffset,
			ways: ways{
				"say that nothing was restored": sayNothingRestored,
				"say it after trying to resume": func(s *site) {
					_, err := s.operator().PlanPause(s.Context(), "charge", false)
					s.message = fmt.Sprint(err)
					sayNothingRestored(s)
				},
				"say it after eight days": func(s *site) {
					s.pass(8 * 24 * time.Hour)
					sayNothingRestored(s)
				},
				"say it after trying to cancel": func(s *site) {
					_, err := recovering.PlanCancel(s.Context(), s.operator())
					s.message = err.Error()
					sayNothingRestored(s)
				},
				"say it after a recovery was begun": func(s *site) {
					plan, err := recovering.PlanBegin(s.Context(), s.operator(), recovering.Options{NoRewind: []string{"stock"}})
					apply(s, plan, err)
					_, err = recovering.PlanNothingRestored(s.Context(), s.operator())
					s.message = fmt.Sprint(err)

					plan, err = recovering.PlanCancel(s.Context(), s.told("yekbar recover --cancel"))
					s.message = fmt.Sprint(apply(s, plan, err).ToDo)
					sayNothingRestored(s)
				},
			},
		},
		{
			name:  "doctor reports that alarm",
			says:  "a worker found that claims are missing",
			in:    checks,
			cause: skipAnOffset,
			ways:  ways{"say that nothing was restored": sayNothingRestored},
		},
		{
			name: "a person has skipped a backlog",
			says: "the database was probably restored",
			in:   refusal,
			cause: func(s *site) {
				deploying(release{})(s)
				s.skip(50)
				s.deploy(s.current)
			},
			ways: ways{"say that nothing was restored": sayNothingRestored},
		},
		{
			name: "the database of three consumers was dropped",
			says: "To start afresh",
			in:   refusal,
			cause: func(s *site) {
				s.skip(3, "mails", "statistics")
				s.deploy(release{more: func(p *pod) {
					s.addSlowConsumer(p, "mails")
					s.addSlowConsumer(p, "statistics")
				}})
			},
			ways: ways{"start afresh": sayNothingRestored},
		},
		{
			name: "doctor reports such a refusal",
			says: "a worker has stopped with acknowledged messages",
			in:   checks,
			cause: func(s *site) {
				s.skip(3)
				s.deploy(release{})
			},
			ways: ways{"start afresh": sayNothingRestored},
		},
		{
			name: "another program has consumed the subscription",
			says: "Say so in Config.TakesOver",
			in:   refusal,
			cause: func(s *site) {
				s.skip(3)
				s.deploy(release{})
			},
			ways: ways{
				"take over":                  steps(deploying(takingOver), restart),
				"take over, and remove that": steps(deploying(takingOver), deploying(release{})),
			},
		},
		{
			name:  "the database was restored, and TakesOver is still set",
			says:  "the database was probably restored",
			in:    refusal,
			cause: steps(func(s *site) { s.skip(3) }, restoring(takingOver)),
			ways:  ways{"recover": recoverFully},
		},
		{
			name: "the claims were emptied under a running worker",
			says: "the claim is gone",
			in:   refusal,
			cause: func(s *site) {
				store := &emptiedStore{Store: s.store}
				s.deploy(release{store: func(*memtest.Store) yekbar.Store[tx] { return store }})
				s.order(3)
				s.pass(time.Millisecond)
				store.emptiedAt.Store(time.Now().UnixNano())
				s.pass(moment)
			},
			ways: ways{"say that nothing was restored": sayNothingRestored},
		},
		{
			name: "the claims were emptied after a kill",
			says: "neither have the messages before it",
			in:   refusal,
			cause: func(s *site) {
				deploying(release{})(s)
				s.loseLastPosition()
				store := &emptiedStore{Store: s.store}
				store.emptiedAt.Store(time.Now().UnixNano())
				s.deploy(release{store: func(*memtest.Store) yekbar.Store[tx] { return store }})
			},
			ways: ways{"say that nothing was restored": sayNothingRestored},
		},
		{
			name: "a person has deleted the last claim",
			says: "because a person has deleted it",
			in:   refusal,
			cause: func(s *site) {
				deploying(release{})(s)
				s.loseLastPosition()
				must.Succeed(s, s.store.Forget(s.Context(), "stock", "3", ada))
				s.deploy(s.current)
			},
			ways: ways{"say that nothing was restored": sayNothingRestored},
		},
		{
			name:  "the database was restored",
			says:  "the database was probably restored",
			in:    refusal,
			cause: restoring(release{}),
			ways:  ways{"recover": recoverFully},
		},
		{
			name:  "it was restored to just after a false alarm was cleared",
			says:  "the database was probably restored",
			in:    refusal,
			cause: restoringAfterASkip(release{}),
			ways:  ways{"recover": recoverFully},
		},
		{
			name:  "the same, with an ID of one's own",
			says:  "the database was probably restored",
			in:    refusal,
			cause: restoringAfterASkip(idWithPrefix("a")),
			ways:  ways{"recover": recoverFully},
		},
		{
			name: "it was restored, and only rewound",
			says: "a worker found that claims are missing",
			in:   checks,
			cause: func(s *site) {
				restoring(release{})(s)
				plan, err := recovering.PlanRewind(s.Context(), s.operator(), "stock", recovering.RewindOptions{Broker: s.source("orders").(broker.Positioner)})
				apply(s, plan, err)
			},
			ways: ways{"recover": recoverFully},
		},
	})
}

func TestAClearedAlarmKeepsOtherPauses(t *testing.T) {
	for name, pause := range map[string]func(*site, bool){
		"of one effect": func(s *site, on bool) { must.Succeed(s, s.store.SetPaused(s.Context(), "charge", on, ada)) },
		"of everything": func(s *site, on bool) {
			plan, err := s.operator().PlanPauseAll(s.Context(), on)
			apply(s, plan, err)
		},
	} {
		onSite(t, name, func(s *site) {
			deploying(release{})(s)
			pause(s, true)
			s.skip(1)
			s.deploy(s.current)
			s.see(refusal, "probably restored")

			sayNothingRestored(s)
			if !s.chargesArePaused() {
				s.Error("the charges were resumed")
			}
			pause(s, false)
			s.takeLogs()
			s.wantAllWell()
		})
	}
}

func TestTheStatusShowsAnAlarmUntilItIsCleared(t *testing.T) {
	onSite(t, "after a skipped offset", func(s *site) {
		alarm := func() *operate.RestoreAlarm {
			return must.Get(s.operator().Status(s.Context(), operate.StatusOptions{})).RestoreAlarm
		}

		skipAnOffset(s)
		if alarm() == nil {
			s.Fatal("the status has no alarm")
		}

		s.message = alarm().Mend
		sayNothingRestored(s)
		if alarm() != nil {
			s.Error("the alarm stays")
		}
	})
}

func TestARewindIntoAnAcceptedGapWarns(t *testing.T) {
	onSite(t, "and one to its end doesn't", func(s *site) {
		skipAnOffset(s)
		s.see(refusal, "probably restored")
		sayNothingRestored(s)
		s.wantAllWell()

		for to, want := range map[string]bool{"3": true, "4": false} {
			options := recovering.RewindOptions{Broker: s.source("orders").(broker.Positioner), To: map[string]string{"orders": to}}
			r := must.Get(must.Get(recovering.PlanRewind(s.Context(), s.operator(), "stock", options)).Preview(s.Context(), ada))
			if strings.Contains(strings.Join(r.Warnings, " "), "--nothing-restored") != want {
				s.Errorf("a rewind to %s warns: %q", to, r.Warnings)
			}
		}
	})
}

func TestAResetIsNoRestore(t *testing.T) {
	for name, reset := range map[string]func(*site){
		"under a running shop": func(s *site) {
			yekbartest.Reset(s, s.store)
			s.pass(moment)
		},
		"between two runs": func(s *site) {
			s.stopAll()
			yekbartest.Reset(s, s.store)
			s.deploy(s.current)
		},
	} {
		onSite(t, name, func(s *site) {
			deploying(release{})(s)
			reset(s)
			s.wantAllWell()

			restoring(release{})(s)
			s.see(refusal, "probably restored")
		})
	}
}

var takingOver = release{worker: worker.Config{TakesOver: "a move"}}

// skip stops the shop, and acknowledges n new messages without it: in its own subscription, and
// in the others that are named.
func (s *site) skip(n int, others ...string) {
	s.stopAll()
	for i := range n {
		s.publish(&yekbar.Message{ID: fmt.Sprint("skipped-", i), Topic: "orders"})
		for _, subscription := range append(others, "orders") {
			source := s.source(subscription)
			delivery := must.Get(source.Receive(s.Context(), 1))[0]
			must.Succeed(s, errors.Join(delivery.Ack(s.Context()), source.Close(s.Context())))
		}
	}

	s.Cleanup(func() {
		if s.booked("skipped-0") > 0 {
			s.Error("a skipped message was applied")
		}
	})
}

func skipAnOffset(s *site) {
	deploying(release{})(s)
	s.skip(1)
	s.deploy(s.current)
}

func sayNothingRestored(s *site) {
	plan, err := recovering.PlanNothingRestored(s.Context(), s.told("yekbar recover --nothing-restored --reason TEXT"))
	apply(s, plan, err)
	s.deploy(s.current)
}

// loseLastPosition stops the shop as a kill does: before it has stored its last position.
func (s *site) loseLastPosition() {
	s.stopAll()
	must.Succeed(s, s.store.SavePositions(s.Context(), "stock", map[string]string{"orders": strconv.Itoa(len(s.stream) - 1)}))
}

// restoring returns a cause: the release handles six orders, and the database goes back to three.
func restoring(r release) func(*site) {
	return func(s *site) {
		deploying(r)(s)
		backup := s.store.Backup()
		deploying(r)(s)
		s.restore(backup)
	}
}

// restoringAfterASkip returns a cause whose backup is from between the command and the next start.
func restoringAfterASkip(r release) func(*site) {
	return func(s *site) {
		deploying(r)(s)
		s.skip(1)
		deploying(r)(s)
		plan, err := recovering.PlanNothingRestored(s.Context(), s.operator())
		apply(s, plan, err)

		backup := s.store.Backup()
		s.deploy(r)
		s.restore(backup)
		if !s.chargesArePaused() {
			s.Error("the charges are not paused")
		}
	}
}

func (s *site) restore(backup *memtest.Store) {
	s.stopAll()
	s.store = backup
	s.deploy(s.current)
}

// recoverFully follows docs/runbooks/restore.md, with the positions that the message names.
func recoverFully(s *site) {
	s.stopAll()
	o := s.told("yekbar recover")
	options := recovering.Options{Brokers: []recovering.Broker{{Source: s.source("orders")}}, Wait: time.Minute}
	if to := regexp.MustCompile(`--to='stock:orders=(\d+)'`).FindStringSubmatch(s.message); to != nil {
		options.To = map[string]map[string]string{"stock": {"orders": to[1]}}
	}
	plan, err := recovering.PlanBegin(s.Context(), o, options)
	apply(s, plan, err)

	s.deploy(s.current)
	plan, err = recovering.PlanFinish(s.Context(), o, options)
	apply(s, plan, err)

	// The provider has made all these charges.
	done, err := o.PlanDone(s.Context(), operate.Choice{Consumer: "charge", All: true}, nil)
	apply(s, done, err)
	s.takeLogs()
}

func (s *site) chargesArePaused() bool {
	_, paused, err := s.store.Paused(s.Context(), "charge")
	must.Succeed(s, err)
	return paused
}

// addSlowConsumer adds a consumer whose checks end after those of the shop's own one.
func (s *site) addSlowConsumer(p *pod, name string) {
	source := s.source(name)
	doNothing := func(context.Context, tx, *yekbar.Message) error { return nil }
	p.app.Consume(name, slowPositions{source, source.(broker.Positioner)}, doNothing, yekbar.Config{}, worker.Config{})
}

type slowPositions struct {
	broker.Source
	broker.Positioner
}

// Unwrap hides the other abilities of membroker on purpose.
func (slowPositions) Unwrap() any { return nil }

func (s slowPositions) Positions(ctx context.Context) (map[string]string, error) {
	if !wait.For(ctx, time.Second) {
		return nil, ctx.Err()
	}
	return s.Positioner.Positions(ctx)
}

// An emptiedStore doesn't find the claims from before a time.
type emptiedStore struct {
	*memtest.Store
	emptiedAt atomic.Int64 // in Unix nanoseconds
}

func (s *emptiedStore) Claim(ctx context.Context, consumer, id string) (yekbar.Claimed, error) {
	claim, err := s.Store.Claim(ctx, consumer, id)
	if err == nil && claim.At.UnixNano() < s.emptiedAt.Load() {
		return yekbar.Claimed{}, yekbar.ErrNoClaim
	}
	return claim, err
}

func (s *emptiedStore) Trail() trail.Reader { return emptiedTrail{s.Store.Trail(), s} }

type emptiedTrail struct {
	trail.Reader
	store *emptiedStore
}

func (r emptiedTrail) Claims(ctx context.Context, keys []trail.ClaimKey) (map[trail.ClaimKey]trail.Claim, error) {
	found, err := r.Reader.Claims(ctx, keys)
	maps.DeleteFunc(found, func(key trail.ClaimKey, _ trail.Claim) bool {
		_, err := r.store.Claim(ctx, key.Consumer, key.Key)
		return errors.Is(err, yekbar.ErrNoClaim)
	})
	return found, err
}

func (r emptiedTrail) ClaimsOnBeat(ctx context.Context, keys []trail.ClaimKey) (map[trail.ClaimKey]trail.Claim, error) {
	return r.Claims(ctx, keys)
}
