package worker_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

type shardStore struct {
	*memstore.Store
	shard string
}

func (s shardStore) Shard(context.Context) (string, error) { return s.shard, nil }

func TestAShardWithoutACheckOfTenantsIsWarnedOf(t *testing.T) {
	checks := yekbar.Config{CheckTenant: func(context.Context, *yekbar.Message) error { return nil }}
	for _, test := range []struct {
		shard  string
		config yekbar.Config
		warned bool
	}{{"shop:-80", yekbar.Config{}, true}, {"shop:-80", checks, false}, {"", yekbar.Config{}, false}} {
		synctest.Test(t, func(t *testing.T) {
			var log strings.Builder
			handle := func(context.Context, *memstore.Tx, *yekbar.Message) error { return nil }
			consumer := must.Get(yekbar.NewConsumer("inventory", shardStore{memstore.New(), test.shard}, handle, test.config))
			_, stop := startWorker(t, newBroker(t, messages(1)...).Source(topic), consumer, worker.Config{Logger: logTo(&log)})
			runFor(time.Second)
			if err := stop(); err != nil || strings.Contains(log.String(), "checks no tenant") != test.warned {
				t.Errorf("on shard %q, Run returned %v; want a warning: %v\n%s", test.shard, err, test.warned, &log)
			}
		})
	}
}
