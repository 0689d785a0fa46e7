package yekbar

import (
	"context"

	"github.com/yekbar-go/yekbar/internal/run/handling"
	"github.com/yekbar-go/yekbar/internal/text/plain"
)

// An Observer is told when an operation begins and ends, for metrics and
// traces. All packages of Yekbar use it. It must be safe for concurrent use and
// fast, because the operation waits for it. A panic is logged, and fails no operation.
type Observer interface {
	// Observe is called when an operation begins. The operation runs with opCtx.
	// end is called when it is over, and may be nil.
	Observe(ctx context.Context, op Operation) (opCtx context.Context, end func(OperationEnd))
}

// An Operation is a piece of work that takes time.
type Operation struct {
	Name     string // such as "process" or "settle"
	Consumer string
	Messages []*Message
	Attempt  int // number of this attempt within one call, from 1
}

// An OperationEnd says how an operation ended. The texts of its errors are cut and
// escaped as in logs; errors.Is and errors.As find the original errors.
type OperationEnd struct {
	Results []BatchResult // of Operation.Messages, index by index
	Err     error
	// Rejected is true if the error is the sender's to correct, and no failure of this
	// service. httpkey sets it for an answer from 400 to 499.
	Rejected bool
}

// A plainObserver cuts and escapes the texts of the errors that its Observer gets.
type plainObserver struct{ Observer }

func (o plainObserver) Observe(ctx context.Context, op Operation) (context.Context, func(OperationEnd)) {
	ctx, end := o.Observer.Observe(ctx, op)
	if end == nil {
		return ctx, nil
	}

	return ctx, func(e OperationEnd) {
		e.Err = plain.Error(e.Err)
		for i := range e.Results {
			e.Results[i].Err = plain.Error(e.Results[i].Err)
		}
		end(e)
	}
}

// observe tells Config.Observer that an attempt begins. The caller must call end
// when it is over.
func (c *Consumer[Tx]) observe(ctx context.Context, try int, items []*item) (observed context.Context, end func(error)) {
	if c.config.Observer == nil {
		return ctx, func(error) {}
	}

	messages := make([]*Message, len(items))
	for i, it := range items {
		messages[i] = it.shown
	}
	op := Operation{Name: "process", Consumer: c.name, Messages: messages, Attempt: try}
	observed, observerEnd := handling.Observe(ctx, c.config.Logger, &c.hangs, c.config.Observer.Observe, op)

	return observed, func(err error) {
		if observerEnd == nil {
			return
		}

		results := make([]BatchResult, len(items))
		for i, it := range items {
			results[i] = it.result
			if err != nil {
				results[i] = BatchResult{Err: err}
			}
		}
		observerEnd(OperationEnd{Results: results, Err: err})
	}
}
