package worker_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/operator/lookup"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/records/minutes"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/erasure"
	"github.com/yekbar-go/yekbar/internal/storage/trail"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/worker"
)

// A switchingStore can switch to an empty database.
type switchingStore struct {
	whole.Store[pgx.Tx]
	switched atomic.Bool
}

func (s *switchingStore) Claim(ctx context.Context, consumer, id string) (yekbar.Claimed, error) {
	if s.switched.Load() {
		return yekbar.Claimed{}, yekbar.ErrNoClaim
	}
	return s.Store.Claim(ctx, consumer, id)
}

func (s *switchingStore) Trail() trail.Reader {
	if s.switched.Load() {
		return memtest.New().Trail()
	}
	return s.Store.Trail()
}

// All workers have applied a message with the same ID, and look for it at the same moment.
func TestOnlyTheWorkersThatLostAClaimStop(t *testing.T) {
	withLoggedStore(t, func(t *testing.T, store *pgxstore.Store, pool *pgxpool.Pool, _ *statementLog) {
		wrapper := &switchingStore{Store: whole.Of(store)}
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()

		var workers sync.WaitGroup
		for name, s := range map[string]yekbar.Store[pgx.Tx]{"intact": store, "deleted": store, "parked": store, "wrapped": wrapper} {
			c := must.Get(yekbar.NewConsumer(name, s, func(context.Context, pgx.Tx, *yekbar.Message) error { return nil }, yekbar.Config{}))
			w := must.Get(worker.New(sourceOf(t, 1), c, worker.Config{Logger: slog.New(slog.DiscardHandler)}))
			workers.Go(func() {
				err := w.Run(ctx)
				if stopped := errors.Is(err, yekbar.ErrBehindBroker) && ctx.Err() == nil; stopped == (name == "intact") {
					t.Errorf("the worker of consumer %q returned %v", name, err)
				}
			})
		}

		<-time.After(17 * time.Second) // one look is left
		must.Get(pool.Exec(ctx, "DELETE FROM yekbar.processed_messages WHERE consumer_name = 'deleted'"))
		must.Get(pool.Exec(ctx, "UPDATE yekbar.processed_messages SET state = 'parked' WHERE consumer_name = 'parked'"))
		wrapper.switched.Store(true)
		workers.Wait()
	})
}

func TestABadRowOfMinutesFailsOnlyItsWriter(t *testing.T) {
	withLoggedStore(t, func(t *testing.T, store *pgxstore.Store, pool *pgxpool.Pool, _ *statementLog) {
		must.Get(pool.Exec(t.Context(), "ALTER TABLE yekbar.worker_minutes ADD CHECK (consumer_name <> 'consumer-1')"))
		figures := whole.Backend(store)

		var writers sync.WaitGroup
		for n := range 3 {
			writers.Go(func() {
				if err := figures.SaveMinutes(t.Context(), rowsOfAWrite(time.Now(), n)); (err != nil) != (n == 1) {
					t.Errorf("writer %d got %v", n, err)
				}
			})
		}
		writers.Wait()

		if rows := must.Get(figures.Minutes(t.Context(), minutes.Narrow, time.Now().Add(-time.Hour))); len(rows) != 2 {
			t.Errorf("the table has %d rows, want 2", len(rows))
		}
	})
}

func TestTheNextCheckSeesAChangedTable(t *testing.T) {
	withLoggedStore(t, func(t *testing.T, store *pgxstore.Store, pool *pgxpool.Pool, _ *statementLog) {
		must.Succeed(t, store.Check(t.Context()))
		must.Get(pool.Exec(t.Context(), "ALTER TABLE yekbar.held_messages DROP COLUMN topic"))

		var workers sync.WaitGroup
		for range 3 {
			workers.Go(func() {
				if err := store.Check(t.Context()); !errors.Is(err, yekbar.ErrSchema) {
					t.Errorf("Check returned %v, want ErrSchema", err)
				}
			})
		}
		workers.Wait()
	})
}

func TestASearchReadsTheHeldMessagesOnce(t *testing.T) {
	withLoggedStore(t, func(t *testing.T, store *pgxstore.Store, _ *pgxpool.Pool, log *statementLog) {
		for i := range 5 {
			id := fmt.Sprint("m", i)
			must.Get(whole.Backend(store).Hold(t.Context(), &yekbar.HeldMessage{
				Consumer: fmt.Sprint("consumer", i), MessageID: id, State: yekbar.StateDead, Reason: yekbar.ReasonAttempts, Message: *message(id, "{}"),
			}, storage.AnyVersion))
		}
		o := must.Get(operate.New(store))
		o.Thorough = true
		log.want(t)

		must.Get(o.PlanErase(t.Context(), operate.EraseOptions{Query: erasure.Query{ID: "m1"}, Force: true}))
		log.want(t, budget{"erase, in the held messages, the outbox and the queues", "event_id (=|IN) ", 3})

		must.Get(o.Story(t.Context(), "m1", lookup.StoryOptions{SearchAll: true}))
		log.want(t, budget{"find", "event_id = ", 1})
	})
}
