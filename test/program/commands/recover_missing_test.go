package commands

import (
	"context"
	"crypto/rand"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// A restore loses four orders, and Kafka has only two of them. New orders come all the time.
func TestRecoverWithMissingOffsetsInTraffic(t *testing.T) {
	servers.Long(t)
	for _, server := range []databaseServer{onPostgreSQL, onMariaDB} {
		t.Run(server.name, func(t *testing.T) {
			o, ctx := server.install(t), t.Context()
			s := &till{installation: o, server: server, broker: rewindables[1].setUp(t, o), binary: servers.Build(t, tillFolder), calls: filepath.Join(t.TempDir(), "calls")}
			must.Succeed(t, must.Get(s.broker.open(ctx)).Close(ctx), s.store.Migrate(ctx))
			defer func() { must.Succeed(t, s.broker.publisher.Close(ctx)) }()

			stop := s.start()
			s.order()
			stop()
			backup := servers.Dump(t, s.url)
			stop = s.start()
			s.order()
			s.order()
			stop()
			backup.Restore(t, s.url)
			s.deleteRecordsBefore(4)

			missing := s.broker.topic + "/0, at the offsets 2 to 3"
			args := []string{"recover", "--broker", s.broker.url, "--reason", "restore", "--workers-stopped", "--wait", "1m"}
			s.call(0, missing, "rewind", "inventory", "--broker", s.broker.url, "--reason", "restore", "--dry-run")
			s.call(0, missing, append(args, "--dry-run")...)
			s.call(0, missing, args...)

			s.start()
			defer s.keepOrdering()()
			s.call(0, "could not bring back", append(args, "--finish")...)
			s.call(0, missing, "status")
			s.call(0, "1 loss is confirmed", "consumers", "confirm", "inventory", "--loss", "--reason", "repaired")
			s.call(0, "The recovery is finished", append(args, "--finish")...)
		})
	}
}

func (s *till) deleteRecordsBefore(offset int64) {
	admin := must.Get(kadm.NewOptClient(kgo.SeedBrokers(strings.TrimPrefix(servers.Kafka(s.t), "kafka://"))))
	defer admin.Close()
	var offsets kadm.Offsets
	offsets.AddOffset(s.broker.topic, 0, offset, -1)
	must.Succeed(s.t, must.Get(admin.DeleteRecords(s.t.Context(), offsets)).Error())
}

func (s *till) keepOrdering() (stop func()) {
	ctx, cancel := context.WithCancel(s.t.Context())
	var ordering sync.WaitGroup
	ordering.Go(func() {
		for wait.For(ctx, 5*time.Millisecond) {
			if err := s.broker.publisher.Publish(ctx, []*yekbar.Message{{Topic: s.broker.topic, ID: rand.Text()}}); err != nil && ctx.Err() == nil {
				s.t.Error(err)
			}
		}
	})
	return func() {
		cancel()
		ordering.Wait()
	}
}
