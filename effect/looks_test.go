package effect_test

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/records/headstart"
	"github.com/yekbar-go/yekbar/worker"
)

// A lookLab has an effect whose calls take 200 ms of virtual time. A message's subject is its tenant.
type lookLab struct {
	lab
	*memtest.Store
	charge *effect.Effect[tx]
	looks  atomic.Int32

	mu     sync.Mutex
	called []string
}

func inLookLab(t *testing.T, test func(*lookLab)) {
	synctest.Test(t, func(t *testing.T) {
		l := &lookLab{lab: newLab(t)}
		l.Store = l.store
		l.charge = l.newEffect(name)
		test(l)
	})
}

func (l *lookLab) TakeDue(ctx context.Context, consumer string, limit int, lease time.Duration) ([]*yekbar.HeldMessage, error) {
	l.looks.Add(1)
	return l.store.TakeDue(ctx, consumer, limit, lease)
}

func (l *lookLab) newEffect(name string) *effect.Effect[tx] {
	bySubject := func(m *yekbar.Message) (string, error) { return m.Subject, nil }
	return must.Get(effect.New[tx](name, l, func(_ context.Context, c *effect.Call) ([]byte, error) {
		l.mu.Lock()
		l.called = append(l.called, c.ID)
		l.mu.Unlock()
		<-time.After(200 * time.Millisecond)
		return nil, nil
	}, nil, effect.Config{Consumer: yekbar.Config{Tenant: bySubject}}))
}

func (l *lookLab) start(e *effect.Effect[tx]) (stop func()) {
	w := must.Get(e.Worker(worker.Config{Logger: slog.New(slog.DiscardHandler)}))
	ctx, cancel := context.WithCancel(l.Context())
	ended := make(chan error)
	go func() { ended <- w.Run(ctx) }()

	stop = sync.OnceFunc(func() {
		cancel()
		must.Succeed(l.T, <-ended)
	})
	l.Cleanup(stop)
	return stop
}

// calledAfter waits, and returns the IDs of all calls so far.
func (l *lookLab) calledAfter(d time.Duration) []string {
	<-time.After(d)
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.called)
}

// flood plans many effects of one tenant, as another process would.
func (l *lookLab) flood() {
	elsewhere := l.newEffect(name)
	for i := range 1000 {
		l.plan(elsewhere, &yekbar.Message{ID: fmt.Sprint(i), Subject: "big"})
	}
}

func TestAQuietTenantPassesAFlood(t *testing.T) {
	inLookLab(t, func(l *lookLab) {
		l.flood()
		l.plan(l.charge, &yekbar.Message{ID: "quiet", Subject: "small"})
		for h, err := range l.store.Held(l.Context(), yekbar.HeldFilter{Consumer: name, MessageID: "quiet"}) {
			if shown := headstart.ShownDue(must.Get(h, err)); !shown.Equal(time.Now()) {
				l.Errorf("people see the due time %v, want %v", shown, time.Now())
			}
		}

		l.start(l.charge)
		called := l.calledAfter(1900 * time.Millisecond)
		if at := slices.Index(called, "quiet"); at < 0 || len(called) != 160 {
			l.Errorf("the quiet tenant has call %d of %d, want it among the 160 of busy handlers", at, len(called))
		}
	})
}

func TestADeployKeepsAQuietTenantInFront(t *testing.T) {
	inLookLab(t, func(l *lookLab) {
		l.flood()
		stop := l.start(l.charge)
		<-time.After(2100 * time.Millisecond)

		// There are more of them than free handlers, so some are taken ahead.
		var quiet []*yekbar.Message
		for i := range 64 {
			quiet = append(quiet, &yekbar.Message{ID: fmt.Sprint("quiet-", i), Subject: fmt.Sprint(i)})
		}
		l.plan(l.charge, quiet...)
		<-time.After(400 * time.Millisecond)
		stop()

		l.start(l.charge)
		called := l.calledAfter(2 * time.Second)
		for _, m := range quiet {
			if !slices.Contains(called, m.ID) {
				l.Fatalf("%s was put back behind the flood", m.ID)
			}
		}
	})
}

func TestAnEffectCostsOneLook(t *testing.T) {
	inLookLab(t, func(l *lookLab) {
		l.start(l.charge)
		l.start(l.newEffect("mail"))
		<-time.After(5010 * time.Millisecond) // just after a beat
		l.looks.Store(0)

		l.plan(l.charge, order("a"))
		if called := l.calledAfter(900 * time.Millisecond); len(called) != 1 || l.looks.Load() != 1 {
			l.Errorf("%d calls and %d looks, want one each", len(called), l.looks.Load())
		}
	})
}

func TestTheNextEffectOfAKeyWaitsForNoBeat(t *testing.T) {
	inLookLab(t, func(l *lookLab) {
		l.start(l.charge)
		<-time.After(5010 * time.Millisecond)

		l.plan(l.charge, &yekbar.Message{ID: "a", OrderingKey: "k"}, &yekbar.Message{ID: "b", OrderingKey: "k"})
		if called := l.calledAfter(250 * time.Millisecond); !slices.Equal(called, []string{"a", "b"}) {
			l.Errorf("the calls are %q, want a and b", called)
		}
	})
}
