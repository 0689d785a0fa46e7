package worker_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

func TestAnIgnoredClaimHidesNoRestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, c := newLab(t, nil), yekbar.Config{Ignore: func(m *yekbar.Message) bool { return m.Type != "paid" }}
		publish(t, l.broker, &yekbar.Message{ID: "1", Type: "created"})
		must.Succeed(t, l.runBriefly(c, worker.Config{}))
		backup := l.store.Backup()

		// Without a stored position, the next start looks for the claim of each of these.
		l.changeDatabase = func(d *database) { d.forgetsPositions = true }
		publish(t, l.broker, &yekbar.Message{ID: "1", Type: "paid"}, &yekbar.Message{ID: "1", Type: "shipped"})
		must.Succeed(t, l.runBriefly(c, worker.Config{}), l.runBriefly(c, worker.Config{}), l.appliedOnce("1"))

		l.store = backup
		if err := l.runBriefly(c, worker.Config{}); !errors.Is(err, yekbar.ErrBehindBroker) {
			t.Errorf("after the restore: got %v, want ErrBehindBroker", err)
		}
	})
}

// The worker remembers the ID of a stuck message that is too large to be set aside.
func TestAnIgnoredMessageIsNotTakenForAStuckOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, nil)
		l.smallDatabase()
		overruns := func(context.Context, *memstore.Tx, *yekbar.Message) error {
			<-time.After(time.Minute)
			return nil
		}
		c := yekbar.Config{Timeout: time.Second, Ignore: func(m *yekbar.Message) bool { return m.Type == "shipped" }}
		p := l.start(overruns, c, worker.Config{MaxAttempts: 1})
		publish(t, l.broker, large("1", ""))
		runFor(5 * time.Minute)

		// Only redeliveries are compared with that ID, so the first delivery is lost.
		p.db.down.Store(true)
		publish(t, l.broker, &yekbar.Message{ID: "1", Type: "shipped"})
		runFor(time.Second)
		l.broker.LoseLeases(topic)
		p.db.down.Store(false)
		runFor(5 * time.Minute)

		if got := l.broker.Counts(topic); got.Acked != 1 {
			t.Errorf("the broker has %+v, want the ignored message acknowledged, and the large one not", got)
		}
	})
}
