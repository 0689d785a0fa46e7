package doctor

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
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

// A lateStore has not saved the positions yet, as within two seconds of a message.
type lateStore struct{ *memtest.Store }

func (lateStore) SavePositions(context.Context, string, map[string]string) error { return nil }

// A lowering source is a user's wrapper that changes some IDs.
type lowering struct{ broker.Source }

func (s lowering) Unwrap() any { return s.Source }

func (s lowering) Receive(ctx context.Context, limit int) ([]broker.Delivery, error) {
	ds, err := s.Source.Receive(ctx, limit)
	for i, d := range ds {
		ds[i] = lowered{d}
	}
	return ds, err
}

type lowered struct{ broker.Delivery }

func (d lowered) Message() (*yekbar.Message, error) {
	m, err := d.Delivery.Message()
	m.ID = strings.ToLower(m.ID)
	return m, err
}

func TestDoctorSeesNoRestoreWhereAWorkerSeesNone(t *testing.T) {
	failOnSecond := func(m *yekbar.Message) (source, id string, err error) {
		if m.ID == "order-2" {
			return "", "", errors.New("no ID")
		}
		return "", m.ID, nil
	}
	ignoreSecond := func(m *yekbar.Message) bool { return m.ID == "order-2" }

	for name, c := range map[string]struct {
		second  string // the ID of the second message
		config  yekbar.Config
		wrapped bool
	}{
		"an ID that is not UTF-8":  {second: "order-\xff"},
		"the same, with a scope":   {second: "order-\xff", config: yekbar.Config{Scope: yekbar.ScopeTopic}},
		"an ID with a zero byte":   {second: "order-\x00"},
		"no ID":                    {second: ""},
		"Config.ID fails":          {second: "order-2", config: yekbar.Config{ID: failOnSecond}},
		"an ignored message":       {second: "order-2", config: yekbar.Config{Ignore: ignoreSecond}},
		"a wrapper changes the ID": {second: "ORDER-2", wrapped: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := memtest.New()
			b := membroker.New(membroker.Config{Capabilities: membroker.Typical()})
			for _, id := range []string{"order-1", c.second, "order-3"} {
				must.Succeed(t, b.Publisher().Publish(t.Context(), []*yekbar.Message{{Topic: "orders", ID: id}}))
			}

			handle := func(context.Context, *memstore.Tx, *yekbar.Message) error { return nil }
			consumer := must.Get(yekbar.NewConsumer("c", lateStore{s}, handle, c.config))
			for range 2 { // the second start looks for a restore
				source := b.Source("orders")
				if c.wrapped {
					source = lowering{source}
				}
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				must.Succeed(t, must.Get(worker.New(source, consumer, worker.Config{Logger: slog.New(slog.DiscardHandler)})).Run(ctx))
				cancel()
			}

			e := &examination{}
			e.restored(&Broker{Consumer: "c", Compared: Compare(t.Context(), "c", b.Source("orders"), whole.Backend(s))})
			if f := e.findings[0]; f.Level == Problem || f.Level == Warning {
				t.Errorf("%s: %+v", name, f)
			}
		})
	}
}
