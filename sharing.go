package yekbar

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync/atomic"

	"github.com/yekbar-go/yekbar/internal/plain"
)

// A SharingError reports state that one message of a batch would pass to the next,
// because it lives until COMMIT: a setting, a role, a temporary table, a deferred
// constraint or a notification.
//
// No message fails because of it. The consumer rolls the batch back, logs one warning,
// and gives each message its own transaction until the process ends. A [BatchHandler]
// and Config.AlwaysShare switch that off.
//
// A store can't notice everything. For example, now() is the same for all messages of a
// batch on PostgreSQL. docs/batches.md has the list for each database.
type SharingError struct {
	What string // the statement's first words, or the table, constraint or function
}

func (e *SharingError) Error() string {
	return "yekbar: the messages of a batch can't share a transaction, because this lasts until COMMIT: " + e.What
}

// WhyAlone returns nil while the consumer lets messages share transactions. After that
// it returns the *SharingError that has ended it.
func (c *Consumer[Tx]) WhyAlone() error {
	if err := c.sharing.stopped.Load(); err != nil {
		return err
	}
	return nil
}

// A sharing remembers whether a consumer's messages may share transactions.
type sharing struct {
	log     *slog.Logger // nil: the default one
	stopped atomic.Pointer[SharingError]
}

// stopAfter stops the sharing if err, the error of a batch, is a *SharingError.
func (s *sharing) stopAfter(ctx context.Context, consumer string, err error) {
	if why := (*SharingError)(nil); errors.As(err, &why) && s.stopped.CompareAndSwap(nil, why) {
		plain.Logger(cmp.Or(s.log, slog.Default())).WarnContext(ctx,
			"yekbar: each message now gets its own transaction, because state of the transaction would pass to the next message of a batch. If that can't change a result, set Config.AlwaysShare",
			"consumer", consumer, "state", why.What)
	}
}
