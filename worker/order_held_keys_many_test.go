package worker_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

// TestManyHeldKeys has more held keys than a worker copies.
func TestManyHeldKeys(t *testing.T) {
	const others = 1000
	run := func(t *testing.T, filter func(storage.KeyFilter) storage.KeyFilter) (mostKeys int64, err error) {
		l := newLab(t, withKeyAffinity)
		var calls callLog
		store := &filteringStore{Store: l.store, filter: filter}
		consumer, err := yekbar.NewConsumer("inventory", store, func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
			calls.add(m)
			return apply(tx, m)
		}, yekbar.Config{})
		if err != nil {
			return 0, err
		}
		park := func(m *yekbar.Message, delay time.Duration) {
			_, holdErr := l.store.Hold(t.Context(), &yekbar.HeldMessage{
				Consumer: "inventory", MessageID: m.ID, Message: *m, State: yekbar.StateParked, Reason: yekbar.ReasonDelayed, Delay: delay, Ordered: true,
			}, storage.AnyVersion)
			err = errors.Join(err, holdErr)
		}
		for i := range others {
			park(keyMessages(fmt.Sprint(i), 1)[0], time.Hour)
		}
		ms := keyMessages("Z", 4)
		park(ms[0], 20*time.Second)
		_, stop := startWorker(t, l.broker.Source(topic), consumer, worker.Config{SingleProcess: true})
		runFor(10 * time.Second)
		publish(t, l.broker, ms[1], ms[2], keyMessages("free", 1)[0])
		runFor(30 * time.Second)
		publish(t, l.broker, ms[3]) // its key is free again
		runFor(time.Second)
		return store.most.Load(), errors.Join(err, stop(), checkOrder(&calls, "Z", 4), checkOrder(&calls, "free", 1))
	}
	prove(t, []guarantee{
		{"messages keep their order", func(t *testing.T, twin bool) error {
			_, err := run(t, func(f storage.KeyFilter) storage.KeyFilter {
				if twin && f.Among != nil {
					f.Among = []string{"another key"}
				}
				return f
			})
			return err
		}},
		{"the worker reads few of them; with a store that returns all, the order holds too", func(t *testing.T, twin bool) error {
			most, err := run(t, func(f storage.KeyFilter) storage.KeyFilter {
				if twin {
					return storage.KeyFilter{}
				}
				return f
			})
			if err != nil {
				t.Error(err)
			}
			if most >= others {
				return fmt.Errorf("the worker read %d keys at once", most)
			}
			return nil
		}},
	})
}

// A filteringStore changes the filter of HeldKeys, and notes the longest answer.
type filteringStore struct {
	*memtest.Store
	filter func(storage.KeyFilter) storage.KeyFilter
	most   atomic.Int64
}

func (s *filteringStore) HeldKeys(ctx context.Context, consumer string, filter storage.KeyFilter) ([]string, error) {
	keys, err := s.Store.HeldKeys(ctx, consumer, s.filter(filter))
	s.most.Store(max(s.most.Load(), int64(len(keys))))
	return keys, err
}
