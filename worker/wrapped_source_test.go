package worker_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

// An editingSource is a user's wrapper. Its function edit returns a message's new ID, or "" to drop
// the message.
type editingSource struct {
	broker.Source
	edit func(id string) string
}

func (s editingSource) Receive(ctx context.Context, limit int) (kept []broker.Delivery, _ error) {
	for len(kept) == 0 {
		ds, err := s.Source.Receive(ctx, limit)
		if err != nil {
			return nil, err
		}
		for _, d := range ds {
			if id := s.edit(must.Get(d.Message()).ID); id != "" {
				kept = append(kept, editedDelivery{d, id})
			} else if err := d.Ack(ctx); err != nil {
				return nil, err
			}
		}
	}
	return kept, nil
}

type editedDelivery struct {
	broker.Delivery
	id string
}

func (d editedDelivery) Message() (*yekbar.Message, error) {
	m, err := d.Delivery.Message()
	m.ID = d.id
	return m, err
}

type unwrappingSource struct{ editingSource }

func (s unwrappingSource) Unwrap() any { return s.Source }

// An embeddingSource has the methods of the adapter, as one that embeds a *natsbroker.Source.
type embeddingSource struct {
	rewindableAdapter
	editing editingSource
}

type rewindableAdapter interface {
	broker.Source
	broker.Positioner
}

func (s embeddingSource) Unwrap() any { return s.rewindableAdapter }

func (s embeddingSource) Receive(ctx context.Context, limit int) ([]broker.Delivery, error) {
	return s.editing.Receive(ctx, limit)
}

var sourceWrappers = map[string]func(editingSource) broker.Source{
	"Unwrap": func(s editingSource) broker.Source { return unwrappingSource{s} },
	"embedded": func(s editingSource) broker.Source {
		return embeddingSource{s.Source.(rewindableAdapter), s}
	},
}

// A killedStore loses the positions, as a worker does that is killed before it saves them.
type killedStore struct{ *memtest.Store }

func (killedStore) SavePositions(context.Context, string, map[string]string) error { return nil }

// runOn runs a worker for a minute, and returns its warnings and the result of Run.
func runOn(t *testing.T, source broker.Source, store yekbar.Store[*memstore.Tx]) (warnings string, _ error) {
	var log strings.Builder
	logger := slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))
	consumer := must.Get(yekbar.NewConsumer("inventory", store, applyAll, yekbar.Config{}))
	w := must.Get(worker.New(source, consumer, worker.Config{Logger: logger, NoMinutes: true}))

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	err := w.Run(ctx)
	return log.String(), err
}

func TestARestoreIsNoticedThroughAWrapper(t *testing.T) {
	for name, wrap := range sourceWrappers {
		for _, backupHasPositions := range []bool{true, false} {
			synctest.Test(t, func(t *testing.T) {
				run := func(l *lab, store yekbar.Store[*memstore.Tx]) error {
					_, err := runOn(t, wrap(editingSource{l.broker.Source(topic), strings.Clone}), store)
					return err
				}

				backup := newLab(t, nil)
				publish(t, backup.broker, messages(5)...)
				if backupHasPositions {
					must.Succeed(t, run(backup, backup.store))
				} else {
					must.Succeed(t, run(backup, killedStore{backup.store}))
				}

				l := newLab(t, nil)
				publish(t, l.broker, messages(10)...)
				must.Succeed(t, run(l, l.store))

				if err := run(l, backup.store); !errors.Is(err, yekbar.ErrBehindBroker) {
					t.Errorf("%s, with positions %v: Run returned %v, want ErrBehindBroker", name, backupHasPositions, err)
				}
			})
		}
	}
}

func TestAWrapperThatChangesMessagesRaisesNoAlarm(t *testing.T) {
	edits := map[string]func(string) string{
		"all IDs change":     strings.ToUpper,
		"some IDs change":    strings.NewReplacer("3", "three").Replace,
		"some messages drop": strings.NewReplacer("m-3", "", "m-13", "").Replace,
	}
	// The messages up to this one are handled by a worker that saves its positions. -1: none runs.
	for _, savedUpTo := range []int{-1, 0, 10} {
		for wrapper, wrap := range sourceWrappers {
			for name, edit := range edits {
				if savedUpTo == 0 && name != "all IDs change" {
					continue // the first changes fall into the gap, which a restore could have left too
				}

				synctest.Test(t, func(t *testing.T) {
					l := newLab(t, nil)
					run := func(store yekbar.Store[*memstore.Tx]) {
						warnings, err := runOn(t, wrap(editingSource{l.broker.Source(topic), edit}), store)
						if err != nil || warnings != "" {
							t.Fatalf("%s, %s, saved up to %d: Run returned %v, and warned %q", wrapper, name, savedUpTo, err, warnings)
						}
					}

					ms := messages(20)
					if savedUpTo >= 0 {
						publish(t, l.broker, ms[:savedUpTo]...)
						run(l.store)
						ms = ms[savedUpTo:]
					}
					publish(t, l.broker, ms...)
					run(killedStore{l.store})
					run(l.store)
					run(l.store)
				})
			}
		}
	}
}
