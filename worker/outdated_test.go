package worker_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

func TestOutdatedMessages(t *testing.T) {
	prove(t, []guarantee{
		{"a late message and a late retry are counted and acknowledged, and one without a version is dead", func(t *testing.T, twin bool) error {
			l, c := newLab(t, nil), yekbar.Config{}
			ms := messages(4)
			for i, version := range []string{"7", "8", "6", "none"} {
				ms[i].Payload, ms[i].OrderingKey = []byte(version), ""
			}
			publish(t, l.broker, ms...)
			if !twin {
				c.Entity = func(m *yekbar.Message) (yekbar.Entity, error) { return yekbar.ParseEntity("e", string(m.Payload)) }
			}
			began := time.Now()
			p := l.start(func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
				if m.ID == ms[0].ID && time.Since(began) < time.Minute {
					return yekbar.RetryAfter(errors.New("not yet"), 2*time.Minute)
				}
				return apply(tx, m)
			}, c, worker.Config{Concurrency: 1})
			runFor(10 * time.Minute)
			if err := p.stop(); err != nil {
				return err
			}
			if s := p.w.Stats(); s.Applied != 1 || s.Outdated != 2 || s.Parked != 1 || s.Reasons[yekbar.ReasonPermanent] != 1 || s.Acked != 4 {
				return fmt.Errorf("the worker's stats are %+v", s)
			}
			return nil
		}},
	})
}
