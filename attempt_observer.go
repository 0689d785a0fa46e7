package yekbar

import (
	"context"

	"github.com/yekbar-go/yekbar/internal/run/handling"
)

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
