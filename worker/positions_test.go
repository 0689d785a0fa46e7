package worker_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/worker"
)

func TestRestoredDatabase(t *testing.T) {
	prove(t, []guarantee{
		{"a restored database is noticed, and a rewind brings the lost messages back", func(t *testing.T, twin bool) error {
			ms := messages(300)
			backup := newLab(t, nil) // its database is the backup, made after 200 messages
			l := newLab(t, nil)
			for _, one := range []*lab{backup, l} {
				publish(t, one.broker, ms[:200]...)
				p := one.start(applyAll, yekbar.Config{}, worker.Config{})
				runFor(time.Minute)
				if one == l {
					publish(t, l.broker, ms[200:]...)
					runFor(time.Minute)
				}
				if err := p.stop(); err != nil {
					return err
				}
			}
			l.store = backup.store
			at, err := l.store.Positions(t.Context(), "inventory")
			if err != nil || at[topic] != "200" {
				return fmt.Errorf("the backup has the positions %v, %w", at, err)
			}
			if twin { // the positions hide the gap
				if err := l.store.SavePositions(t.Context(), "inventory", map[string]string{topic: "300"}); err != nil {
					return err
				}
			}
			if err := l.runBriefly(yekbar.Config{}, worker.Config{}); !errors.Is(err, yekbar.ErrBehindBroker) {
				return fmt.Errorf("Run returned %w, want ErrBehindBroker", err)
			}
			if err := l.broker.Source(topic).(broker.Positioner).Rewind(t.Context(), at); err != nil {
				return err
			}
			p := l.start(applyAll, yekbar.Config{}, worker.Config{})
			runFor(time.Minute)
			return errors.Join(p.stop(), l.appliedOnce(ids(ms)...))
		}},
		{"a process that was killed before it stored its position doesn't look like a restored database", func(t *testing.T, twin bool) error {
			l := newLab(t, nil)
			ms := messages(20)
			publish(t, l.broker, ms[:10]...)
			p := l.start(applyAll, yekbar.Config{}, worker.Config{})
			runFor(time.Minute)
			publish(t, l.broker, ms[10:]...)
			runFor(time.Second)
			p.kill()
			runFor(time.Minute)
			if at, err := l.store.Positions(t.Context(), "inventory"); err != nil || at[topic] != "10" {
				return fmt.Errorf("after the kill, the stored positions are %v, %w; want 10", at, err)
			}
			if twin {
				if err := l.store.Forget(t.Context(), "inventory", "m-15", operator); err != nil {
					return err
				}
			}
			p = l.start(applyAll, yekbar.Config{}, worker.Config{})
			runFor(time.Minute)
			if err := p.stop(); err != nil {
				return err
			}
			at, err := l.store.Positions(t.Context(), "inventory")
			if err != nil || at[topic] != "20" {
				return fmt.Errorf("at the end, the stored positions are %v, %w; want 20", at, err)
			}
			return nil
		}},
	})
}
