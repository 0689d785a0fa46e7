package worker

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar/internal/records/minutes"
)

// An idle worker proves nothing about the other processes of its consumer. With a single active
// consumer, or a session for each process, one of them may have the whole backlog. So each worker
// says in its minutes up to when it has handled its own messages, and a timer waits for all of them.
// Minutes are written every 15 s, so with several processes a timer fires up to that much later.

const (
	// watchProgressEvery is the pause between two calls of watchProgress.
	watchProgressEvery = 2 * time.Second

	// peerLasts is how long a worker that writes no minutes is still waited for. If it has died, the
	// broker then gives its messages to the others.
	peerLasts = 4 * minutes.Every
)

// ownProgress is how far the worker has come with a broker that doesn't show its backlog.
type ownProgress struct {
	isWanted     bool                      // the worker's service has timers
	watched      *watchedBacklog           // only watchProgress uses it
	handledUntil atomic.Pointer[time.Time] // by the database's clock

	peersAwaitedAt atomic.Pointer[time.Time] // when a timer last had to wait for another process
}

// ReportProgress implements progress.Worker.
func (p workerProgress) ReportProgress() { p.w.progress.isWanted = true }

// reportsProgress reports whether other processes depend on this worker's word about its backlog.
func (w *Worker) reportsProgress() bool {
	return w.progress.isWanted && w.sourceCan.Backlogger == nil && !w.hasNoBroker() && !w.config.NoMinutes
}

// watchProgress is the chore that moves ownProgress.handledUntil.
func (w *Worker) watchProgress(ctx context.Context) {
	p := &w.progress
	if !w.takesMessages() {
		return
	}
	if p.watched == nil {
		p.watched = w.newWatchedBacklog()
	}

	// The only error is the end of ctx.
	if settled, _ := p.watched.isSettled(ctx); settled {
		p.handledUntil.Store(new(w.inDatabaseTime(p.watched.notedAt)))
		p.watched = nil
	}
}

func (p *ownProgress) reported() time.Time {
	if until := p.handledUntil.Load(); until != nil {
		return *until
	}
	return time.Time{}
}

// inDatabaseTime converts a time of this process. The checks of the start have read the database's clock.
func (w *Worker) inDatabaseTime(t time.Time) time.Time {
	_, now, _ := w.window.Now()
	return now.Add(-time.Since(t))
}

// A sharedBacklog is the backlog of all processes, at a broker that doesn't show it.
type sharedBacklog struct {
	own       *watchedBacklog
	peersDone bool
}

func (w *Worker) newSharedBacklog() *sharedBacklog { return &sharedBacklog{own: w.newWatchedBacklog()} }

// isSettled looks at the other processes first, because their messages may come to this one.
func (b *sharedBacklog) isSettled(ctx context.Context) (_ bool, err error) {
	w := b.own.w
	if !b.peersDone {
		if b.peersDone, err = w.peersHaveHandled(ctx, w.inDatabaseTime(b.own.notedAt)); !b.peersDone {
			w.progress.peersAwaitedAt.Store(new(time.Now()))
			return false, err
		}
	}
	return b.own.isSettled(ctx)
}

// peersHaveHandled reports whether the consumer's other workers have handled their messages up to a time.
func (w *Worker) peersHaveHandled(ctx context.Context, until time.Time) (bool, error) {
	aliveSince := w.inDatabaseTime(time.Now()).Add(-peerLasts)
	rows, err := w.store.LastMinutes(ctx, minutes.Narrow, aliveSince.Truncate(minutes.Narrow))
	if err != nil {
		return false, err
	}

	for _, row := range rows {
		isPeer := row.Consumer == w.consumer.Name() && row.Kind == minutes.Worker && !w.chores.figures.writer.IsOwn(row)
		runs := row.State != minutes.Stopped && row.SeenAt.After(aliveSince)
		if isPeer && runs && minutes.SetupOf(row).HandledUntil.Before(until) {
			return false, nil
		}
	}
	return true, nil
}

// awaitsPeers reports whether a timer has had to wait for another process since the last polls.
func (p *ownProgress) awaitsPeers() bool {
	at := p.peersAwaitedAt.Load()
	return at != nil && time.Since(*at) < 2*pollPlanned
}
