package worker_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

type shardStore struct {
	*memtest.Store
	shard string
}

func (s shardStore) Shard(context.Context) (string, error) { return s.shard, nil }

func TestAShardWithoutACheckOfTenantsIsRefused(t *testing.T) {
	checks := yekbar.Config{CheckTenant: func(context.Context, *yekbar.Message) error { return nil }}
	for _, test := range []struct {
		shard   string
		config  yekbar.Config
		refused bool
	}{{"shop:-80", yekbar.Config{}, true}, {"shop:-80", checks, false}, {"", yekbar.Config{}, false}} {
		synctest.Test(t, func(t *testing.T) {
			handled := false
			handle := func(context.Context, *memstore.Tx, *yekbar.Message) error {
				handled = true
				return nil
			}
			consumer := must.Get(yekbar.NewConsumer("inventory", shardStore{memtest.New(), test.shard}, handle, test.config))
			w := must.Get(worker.New(newBroker(t, messages(1)...).Source(topic), consumer, worker.Config{Logger: logTo(new(strings.Builder))}))

			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			err := w.Run(ctx)
			if refused := err != nil && strings.Contains(err.Error(), "CheckTenant"); refused != test.refused || handled == refused {
				t.Errorf("on shard %q, Run returned %v, and the handler ran: %t; want a refusal: %t", test.shard, err, handled, test.refused)
			}
		})
	}
}
