package sqlscan

import (
	"context"
	"reflect"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/writeback"
)

// Protectors protect the functions of a store's InTx as a consumer protects its handler. Each function
// in the program's source counts as one consumer. The zero value is ready for use.
type Protectors struct {
	byCode sync.Map // its values are *writeback.Protector
}

// inTxPatience is the default of yekbar.Config.Timeout.
const inTxPatience = 10 * time.Second

// InTx calls transaction until fn has had the protection that it needs. transaction must call
// WatchWriteBack with its context, run its function in one transaction, and report failures.
func (ps *Protectors) InTx[Tx any](
	ctx context.Context,
	fn func(context.Context, Tx) error,
	transaction func(context.Context, func(context.Context, Tx) error) error,
) error {
	p := ps.of(reflect.ValueOf(fn).Pointer())
	series := writeback.Series{Protector: p, Level: p.Need("").Level}
	for {
		var watch writeback.Watch
		watched := func(ctx context.Context, tx Tx) (err error) {
			// Some ORMs panic with a statement's error. If the transaction runs again, nothing has failed.
			defer func() {
				if watch.Verdict().Cause != writeback.None && recover() != nil {
					err = watch.Err()
				}
			}()
			return watch.EndMessage(fn(ctx, tx))
		}

		again, err := series.Run(ctx, &watch, func(ctx context.Context) error { return transaction(ctx, watched) })
		if err != nil {
			return err
		}
		if !again {
			p.Committed("", &watch)
			return nil
		}

		if verdict := watch.Verdict(); verdict.Cause == writeback.OtherNeed {
			p.Learn("", verdict.Need)
		}
	}
}

func (ps *Protectors) of(code uintptr) *writeback.Protector {
	p, known := ps.byCode.Load(code)
	if !known {
		p, _ = ps.byCode.LoadOrStore(code, writeback.NewProtector(writeback.Config{
			Patience:    inTxPatience,
			Transient:   yekbar.ErrTransient,
			Outside:     yekbar.ErrOutside,
			MayBeStored: []error{yekbar.ErrCommitUnknown, yekbar.ErrBoundary},
		}))
	}
	return p.(*writeback.Protector)
}
