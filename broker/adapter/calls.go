package adapter

import (
	"container/list"
	"context"
	"sync"

	"github.com/yekbar-go/yekbar/broker"
)

// Calls counts the running calls of a publisher, so that its Close can wait for them.
// The zero value is ready for use, and the methods are safe for concurrent use.
type Calls struct {
	// Cancel says what Close does if its context ends while calls are running. By
	// default it returns, and the calls go on. With Cancel it ends their contexts, with
	// the cause ErrClosed, and waits for them. Set it before the first call, and only if
	// every call returns soon after its context has ended.
	Cancel bool

	mu       sync.Mutex
	refusing bool
	running  sync.WaitGroup
	// cancels has the context.CancelCauseFunc of each running call, only with Cancel. With a
	// map, a publisher that has a Calls would not be a comparable type.
	cancels list.List
}

// Begin counts a call. The call uses the returned context, and calls end once when it
// is over. Begin returns ErrClosed after Close or Refuse. Otherwise it returns
// ctx.Err() if ctx has ended.
func (c *Calls) Begin(ctx context.Context) (_ context.Context, end func(), err error) {
	c.mu.Lock()
	defer c.mu.Unlock()

	switch {
	case c.refusing:
		return nil, nil, broker.ErrClosed
	case ctx.Err() != nil:
		return nil, nil, ctx.Err()
	}

	// The call is counted under the lock, so that Close either refuses it or waits for it.
	c.running.Add(1)
	if !c.Cancel {
		return ctx, c.running.Done, nil
	}

	callCtx, cancel := context.WithCancelCause(ctx)
	entry := c.cancels.PushBack(cancel)
	end = func() {
		c.mu.Lock()
		c.cancels.Remove(entry)
		c.mu.Unlock()

		cancel(nil)
		c.running.Done()
	}
	return callCtx, end, nil
}

// Refuse refuses new calls, and doesn't wait. It returns false if they were already
// refused. Call it before Close if a connection must be closed only once.
func (c *Calls) Refuse() (first bool) {
	c.mu.Lock()
	defer c.mu.Unlock()

	first = !c.refusing
	c.refusing = true
	return first
}

// Close refuses new calls and waits for the running ones. If ctx ends first, Cancel
// decides what happens, and the publisher's Close should return ctx.Err(). Close may
// be called again, and then waits again.
func (c *Calls) Close(ctx context.Context) {
	c.Refuse()

	ended := make(chan struct{})
	go func() {
		c.running.Wait()
		close(ended)
	}()

	select {
	case <-ended:
	case <-ctx.Done():
		if c.Cancel {
			c.cancelAll()
			<-ended
		}
	}
}

// cancelAll ends the contexts of all running calls.
func (c *Calls) cancelAll() {
	c.mu.Lock()
	defer c.mu.Unlock()

	for entry := c.cancels.Front(); entry != nil; entry = entry.Next() {
		cancel := entry.Value.(context.CancelCauseFunc)
		cancel(broker.ErrClosed)
	}
}
