// Package gather answers the questions of several goroutines with one request. So thirty idle
// consumers of a process cost the database about as much as one.
//
// It is no cache. A question joins a request only before that is sent, so no answer is older
// than its question. The safety of renames depends on that.
//
// Callers ask at the same moment because they pause with [UntilBeat].
package gather

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar/internal/run/wait"
)

// window is how long the first question waits for others.
const window = 5 * time.Millisecond

// A Group gathers questions of one kind. The zero value is ready for use.
type Group[Question, Answer any] struct {
	mu   sync.Mutex
	next *request[Question, Answer] // the request that questions may still join, or nil
}

// A Sender returns one answer for each question, in their order.
type Sender[Question, Answer any] func(context.Context, []Question) ([]Answer, error)

type request[Question, Answer any] struct {
	questions []Question
	waiting   int // callers whose contexts have not ended
	cancel    context.CancelFunc

	done    chan struct{} // closed when the fields below are set
	answers []Answer
	err     error
}

// Ask returns the answer to q. All callers of a Group must pass the same send. Its error goes to
// all of them, and its context ends when all of theirs have.
func (g *Group[Question, Answer]) Ask(ctx context.Context, q Question, send Sender[Question, Answer]) (none Answer, _ error) {
	if err := ctx.Err(); err != nil {
		return none, err
	}
	r, place := g.join(ctx, q, send)

	select {
	case <-r.done:
	case <-ctx.Done():
		if last := g.leave(r); !last {
			return none, ctx.Err()
		}
		r.cancel()
		<-r.done
	}

	if r.err != nil {
		return none, errors.Join(r.err, ctx.Err())
	}
	return r.answers[place], nil
}

// join adds a question to the next request, and returns its place there.
func (g *Group[Question, Answer]) join(ctx context.Context, q Question, send Sender[Question, Answer]) (r *request[Question, Answer], place int) {
	g.mu.Lock()
	defer g.mu.Unlock()

	if g.next == nil {
		shared, cancel := context.WithCancel(context.WithoutCancel(ctx))
		g.next = &request[Question, Answer]{cancel: cancel, done: make(chan struct{})}
		go g.run(shared, g.next, send)
	}

	r = g.next
	r.waiting++
	r.questions = append(r.questions, q)
	return r, len(r.questions) - 1
}

// leave reports whether the caller was the last one to wait for r. Then nobody can join r any more.
func (g *Group[Question, Answer]) leave(r *request[Question, Answer]) (last bool) {
	g.mu.Lock()
	defer g.mu.Unlock()

	r.waiting--
	if r.waiting == 0 && g.next == r {
		g.next = nil
	}
	return r.waiting == 0
}

func (g *Group[Question, Answer]) run(ctx context.Context, r *request[Question, Answer], send Sender[Question, Answer]) {
	defer close(r.done)
	defer r.cancel()

	if !wait.For(ctx, window) {
		r.err = ctx.Err()
		return
	}

	g.mu.Lock()
	if g.next == r {
		g.next = nil
	}
	g.mu.Unlock()
	r.answers, r.err = send(ctx, r.questions)
}
