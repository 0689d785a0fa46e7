package worker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/callerror"
	"github.com/yekbar-go/yekbar/internal/plain"
)

// problems are what is wrong at the moment, by topic.
type problems struct {
	mu      sync.Mutex
	byTopic map[string]error
}

func newProblems() *problems { return &problems{byTopic: map[string]error{}} }

// set notes a problem. It returns whether the topic had none before.
func (p *problems) set(topic string, err error) (first bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	first = p.byTopic[topic] == nil
	p.byTopic[topic] = err
	return first
}

// clear removes a problem. It returns whether there was one.
func (p *problems) clear(topic string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	was := p.byTopic[topic] != nil
	delete(p.byTopic, topic)
	return was
}

// Health returns nil if the worker is healthy, otherwise all its problems:
//
//   - the database or the broker is unavailable
//   - the destination of effects can't be reached
//   - the database doesn't fit the consumer, or the handler fails for every
//     message
//   - messages get no connection of the database pool
//   - handlers are stuck, or keep losing their connections
//   - the database can't store a message that must be set aside, for example
//     because it is too large (yekbar.ErrTooLarge)
//   - old claims can't be deleted, or deleting has not caught up for an hour
//
// Each problem has a word after the consumer's name. These are about the worker's
// own bookkeeping:
//
//   - hold: a message can't be parked or made dead, so it is not acknowledged
//   - parked: parked messages can't be read
//   - keys: their ordering keys can't be read, so new messages wait too
//   - positions: the acknowledged position can't be stored, or the database went back
//   - prune: old claims can't be deleted
//
// A consumer that an operator has paused is healthy. Health asks neither the
// database nor the broker, so it may be called often.
func (w *Worker) Health() error {
	all := w.problems()
	var errs []error
	for _, topic := range slices.Sorted(maps.Keys(all)) {
		errs = append(errs, fmt.Errorf("yekbar/worker: consumer %q: %s: %w", w.p.Name(), topic, plain.Error(all[topic])))
	}
	return errors.Join(errs...)
}

// problems returns the present problems, by topic. A new topic also needs an entry in problemTexts.
func (w *Worker) problems() map[string]error {
	w.health.mu.Lock()
	all := maps.Clone(w.health.byTopic)
	w.health.mu.Unlock()
	for topic, s := range map[string]interface{ problem() error }{"environment": w.unfit, "handler": w.broken, "pool": w.connections, "connection": &w.losses, "size": &w.tooLarge} {
		if err := s.problem(); err != nil {
			all[topic] = err
		}
	}
	if n := w.counters.stuckNow.Load(); n > 0 {
		all["stuck"] = fmt.Errorf("%d handlers: %w", n, errStuck)
	}
	return all
}

// noteChore reports the result of work that no message waits for. It leaves out outages,
// which the messages themselves notice. what is the text for the log.
func (w *Worker) noteChore(ctx context.Context, topic, what string, err error) {
	switch {
	case err == nil:
		w.health.clear(topic)
	case ctx.Err() == nil && !outage(err) && !lostConflict(err) && w.health.set(topic, err):
		w.log.Error(what, "error", err)
	}
}

// noteDatabase logs the beginning and the end of an outage, of the database or of
// the destination of effects.
func (w *Worker) noteDatabase(state dbState, outage error) {
	switch {
	case state == dbUnknown:
	case state == dbUnavailable && errors.As(outage, new(*callerror.UnreachableError)):
		if w.health.set("destination", outage) {
			w.log.Error("the destination can't be reached; the worker keeps its effects, and tries one at a time", "error", outage)
		}
	case state == dbUnavailable:
		if w.health.set("database", outage) {
			what := "the database is unavailable"
			if busy := (*yekbar.BusyError)(nil); errors.As(outage, &busy) && busy.Connections > 0 {
				what = "the database pool has no free connection"
			}
			w.log.Error(what+"; the worker keeps its messages, fetches nothing, and tries one message at a time", "error", outage)
		}
	default:
		if w.health.clear("database") {
			w.log.Info("the database is available again")
		}
		if w.health.clear("destination") {
			w.log.Info("the destination can be reached again")
		}
	}
}
