package brokertest

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/internal/probe/testrun"
)

// A twin is a wrong adapter: that of membroker with one mistake, and the check that must
// fail for it.
type twin struct {
	name, check string // name completes "an adapter that …"
	source      func() *wrongSource
	publish     func(p broker.Publisher) func(context.Context, []*yekbar.Message) error
	sourceCaps  func(*broker.Capabilities) // changes what the right source declares
	rightSkips  bool                       // the check is skipped for the right adapter
	leaks       bool                       // its goroutines never end, so it can't run in virtual time
}

// TestTwinsAreCaught runs checks on wrong adapters, for which they must fail, and on the
// right one, for which they must pass.
func TestTwinsAreCaught(t *testing.T) {
	for _, test := range slices.Concat(sourceTwins, publisherTwins, workerTwins) {
		t.Run(test.name, func(t *testing.T) {
			if test.leaks {
				test.run(t)
			} else {
				synctest.Test(t, test.run)
			}
		})
	}
}

func (test twin) run(t *testing.T) {
	all := append(parallelChecks(), goroutineCheck)
	i := slices.IndexFunc(all, func(c check) bool { return c.name == test.check })
	if i < 0 {
		t.Fatalf("there is no check %q", test.check)
	}
	caps := membroker.Typical()
	caps.Lease = 30 * time.Second
	if all[i].lease {
		caps.Lease = 500 * time.Millisecond
	}
	if test.sourceCaps != nil {
		test.sourceCaps(&caps)
	}
	right := membrokerFixture(caps, nil, nil)
	right.Patience = 0
	skip, err := perform(t.Context(), all[i], right)
	if err != nil || (skip != "") != test.rightSkips {
		t.Fatalf("for the right adapter the check was skipped because %q, and failed with: %v", skip, err)
	}
	skip, err = perform(t.Context(), all[i], membrokerFixture(caps, test.source, test.publish))
	if err == nil {
		t.Errorf("the check passed for an adapter that %s, want it to fail (skipped because %q)", test.name, skip)
	} else if strings.HasPrefix(err.Error(), testrun.TimeLimit) {
		t.Errorf("an adapter that %s would get a second try: %v", test.name, err)
	}
}

func TestOnlyMarkedChecksWaitForALease(t *testing.T) {
	caps := membroker.Typical()
	caps.Lease = 30 * time.Second
	for _, c := range append(parallelChecks(), goroutineCheck) {
		t.Run(c.name, func(t *testing.T) {
			if WaitsForLease(t) != c.lease {
				t.Errorf("WaitsForLease returned %v", !c.lease)
			}
			if c.lease {
				return
			}
			synctest.Test(t, func(t *testing.T) {
				start := time.Now()
				runCheck(t, c, func(*testing.T) *Fixture { return membrokerFixture(caps, nil, nil) })
				if took := time.Since(start); took > caps.Lease/2 {
					t.Errorf("the check took %v with a lease of %v; set its field lease", took, caps.Lease)
				}
			})
		})
	}
}

func TestALeaseThatASlowCheckUsesUpIsATimeLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		caps := membroker.Typical()
		for stall, want := range map[time.Duration]bool{0: false, caps.Lease: true} {
			source := deliveries(func(broker.Delivery) *wrongDelivery {
				return &wrongDelivery{ack: func(context.Context) error {
					<-time.After(stall)
					return broker.ErrLost
				}}
			})
			_, err := perform(t.Context(), check{run: acked}, membrokerFixture(caps, source, nil))
			if err == nil || strings.HasPrefix(err.Error(), testrun.TimeLimit) != want {
				t.Errorf("after %v the check failed with %v; want a time limit: %v", stall, err, want)
			}
		}
	})
}

// TestMembroker runs the whole suite on membroker, with the capabilities of several kinds of
// brokers. It is here because Run has subtests, and so can't run in virtual time.
func TestMembroker(t *testing.T) {
	typical := membroker.Typical()
	typical.Lease = 500 * time.Millisecond
	perKey, unordered, short, partition := typical, typical, typical, typical
	partition.AckInOrder = true
	perKey.Order = broker.PerKey
	unordered.Order = broker.Unordered
	short.Extendable, short.NackDelay, short.Counts, short.ConfirmsAck = false, false, false, false
	limited, keyed, uncounted := unordered, typical, typical
	limited.MaxAttempts, keyed.MaxAttempts, uncounted.MaxAttempts = 5, 21, 21
	keyed.KeyAffinity, uncounted.Counts = true, false
	for name, caps := range map[string]broker.Capabilities{
		"typical": typical, "per key": perKey, "unordered": unordered, "bare": {}, "lease only": short, "partition": partition,
		"delivery limit": limited, "delivery limit with keys": keyed, "delivery limit without a count": uncounted,
	} {
		for _, c := range append(parallelChecks(), goroutineCheck) {
			t.Run(name+"/"+c.name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					runCheck(t, c, func(*testing.T) *Fixture {
						f := membrokerFixture(caps, nil, nil)
						f.Patience, f.HeaderValues = 0, [][]byte{{0xff, 0}, []byte(" a\r\nb "), nil}
						return f
					})
				})
			})
		}
	}
}

// TestAMomentsOutage checks that the suite accepts a short outage, but not one without end.
func TestAMomentsOutage(t *testing.T) { synctest.Test(t, momentsOutage) }

func momentsOutage(t *testing.T) {
	try := func(c check, outages int) error {
		_, err := perform(t.Context(), c, membrokerFixture(membroker.Typical(), func() *wrongSource {
			left := outages
			return &wrongSource{receive: func(s broker.Source, ctx context.Context, limit int) ([]broker.Delivery, error) {
				if left--; left >= 0 {
					return nil, broker.ErrOutage
				}
				return s.Receive(ctx, limit)
			}}
		}, nil))
		return err
	}
	for _, c := range deliveryChecks[:3] {
		if err := try(c, 3); err != nil {
			t.Errorf("with three outages of Receive, the check %q failed: %v", c.name, err)
		}
	}
	if err := try(deliveryChecks[0], 1<<30); !errors.Is(err, broker.ErrOutage) {
		t.Errorf("with an endless outage, the check returned %v, want ErrOutage", err)
	}
}

// membrokerFixture returns a Fixture with a broker in memory. wrong and publish replace its
// sources and its Publish, if they are not nil.
func membrokerFixture(caps broker.Capabilities, wrong func() *wrongSource, publish func(p broker.Publisher) func(context.Context, []*yekbar.Message) error) *Fixture {
	const topic = "orders"
	b := membroker.New(membroker.Config{Capabilities: caps, Topics: []string{topic}})
	return &Fixture{
		Source: func(context.Context) (broker.Source, error) {
			if wrong == nil {
				return b.Source(topic), nil
			}
			w := wrong()
			w.Source = b.Source(topic)
			return w, nil
		},
		Publisher: func(context.Context) (broker.Publisher, error) {
			if publish == nil {
				return b.Publisher(), nil
			}
			p := b.Publisher()
			return &wrongPublisher{p, publish(p)}, nil
		},
		Topic:      topic,
		Unroutable: "elsewhere",
		PublishUndecodable: func(context.Context) ([]byte, error) {
			b.PublishRaw(topic, []byte("{bad"))
			return []byte("{bad"), nil
		},
		Stop:        func() error { b.SetOutage(true); return nil },
		Start:       func() error { b.SetOutage(false); return nil },
		Recreate:    func(context.Context) error { b.Recreate(topic); return nil },
		AcksSurvive: true,
		Patience:    2 * time.Second,
		another:     func() *Fixture { return membrokerFixture(caps, wrong, publish) },
	}
}
