package nats

import (
	"context"
	"errors"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/worker"
)

func newSingleActiveOn(t *testing.T, stream jetstream.StreamConfig) *subscription {
	t.Helper()
	return subscribe(t, servers.NATS(t), stream, natsbroker.SourceConfig{AckWait: servers.LongLease, SingleActive: true})
}

// compareNow has sources compare the consumer's state with the one that they saw last.
func compareNow(t *testing.T, sources ...*natsbroker.Source) {
	t.Helper()
	for _, source := range sources {
		must.Get(source.Positions(t.Context()))
	}
}

// After each reset the consumer has passed more sequences than its count of deliveries says.
func TestResetsLookLikeNoLoss(t *testing.T) {
	t.Parallel()
	for _, retention := range []jetstream.RetentionPolicy{jetstream.LimitsPolicy, jetstream.WorkQueuePolicy, jetstream.InterestPolicy} {
		t.Run(retention.String(), func(t *testing.T) {
			t.Parallel()
			s := newSingleActiveOn(t, jetstream.StreamConfig{Retention: retention})
			owner, ownersLosses := s.sourceWithLosses(t)
			standby, standbysLosses := s.sourceWithLosses(t)
			bookmark := ""

			for _, n := range []int{3, 20, 20, 5, 40} {
				s.add(t, s.subject, n)
				ds := brokersuite.Receive(t, owner, n)
				compareNow(t, owner)

				// The first message of the round comes again. Unless the stream has removed the others
				// with their acknowledgements, they follow.
				brokersuite.Ack(t, ds[1:]...)
				must.Succeed(t, ds[0].Nack(t.Context(), 0))
				again := receiveOne(t, owner)
				compareNow(t, owner)
				brokersuite.Ack(t, again)
				if retention == jetstream.LimitsPolicy {
					brokersuite.Ack(t, brokersuite.Receive(t, owner, n-1)...)
				}
				compareNow(t, owner, standby)

				// A new process compares the state with an earlier one from the database.
				next, nextsLosses := s.sourceWithLosses(t)
				keep := func(context.Context, []broker.Loss) error { return nil }
				must.Succeed(t, next.WatchLosses(t.Context(), broker.LossWatch{Bookmark: bookmark, Keep: keep}))
				if bookmark == "" {
					bookmark = owner.LossBookmark(t.Context())
				}

				for who, losses := range map[string]chan natsbroker.Loss{"the owner": ownersLosses, "a standby": standbysLosses, "a new process": nextsLosses} {
					if len(losses) > 0 {
						t.Fatalf("%s reports: %v", who, <-losses)
					}
				}
			}
		})
	}
}

func TestTheOwnerAndAStandbyNoticeALoss(t *testing.T) {
	t.Parallel()
	s := newSingleActiveOn(t, jetstream.StreamConfig{})
	owner, ownersLosses := s.sourceWithLosses(t)
	s.add(t, s.subject, 60)
	brokersuite.Ack(t, receiveOne(t, owner))
	next := s.info(t).Delivered.Stream + 1
	standby, standbysLosses := s.sourceWithLosses(t)

	s.purgeBefore(t, 51)
	compareNow(t, owner, standby)
	for _, losses := range []chan natsbroker.Loss{ownersLosses, standbysLosses} {
		if l := receiveFrom(t, losses, "the purge"); l.From != next || l.To != 51 {
			t.Errorf("the loss is %v, want the sequences %d to 50", l, next)
		}
	}
}

func TestALossOutlastsItsOwner(t *testing.T) {
	t.Parallel()
	for name, limit := range map[string]int64{"a limit": 10, "a purge": -1} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSingleActiveOn(t, jetstream.StreamConfig{MaxMsgs: limit})
			lab := s.afterFiftyAreLost(t, limit)

			lab.Handle(10)
			lab.Want(s.config.Stream + ", at the offsets 11 to 60")
		})
	}
}

// The last owner has reset the consumer, and has ended before it acknowledged anything.
func TestARestoreIsNoticedAfterAReset(t *testing.T) {
	t.Parallel()
	s := newSingleActiveOn(t, jetstream.StreamConfig{})
	inventory := func(store *memtest.Store) worker.Processor {
		handle := func(context.Context, *memstore.Tx, *yekbar.Message) error { return nil }
		return must.Get(yekbar.NewConsumer("inventory", store, handle, yekbar.Config{Retention: yekbar.KeepForever}))
	}
	store := memtest.New()
	s.publish(t, 10)
	s.consumeAll(t, inventory(store), worker.Config{})
	backup := store.Backup()
	s.publish(t, 20)
	s.consumeAll(t, inventory(store), worker.Config{})

	s.publish(t, 21)
	last := s.source(t)
	receiveOne(t, last)
	brokersuite.CloseSource(t, last)

	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	restored := must.Get(worker.New(s.source(t), inventory(backup), worker.Config{}))
	if err := restored.Run(ctx); !errors.Is(err, yekbar.ErrBehindBroker) {
		t.Fatalf("Run returned %v, want ErrBehindBroker", err)
	}

	// After a rewind the consumer is still pinned, and delivers the lost messages in order.
	must.Succeed(t, last.Rewind(t.Context(), must.Get(backup.Positions(t.Context(), "inventory"))))
	wantNext(t, s.openSource(t), "m-11 m-12 m-13")
}
