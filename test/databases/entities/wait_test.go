package entities_test

import (
	"errors"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
)

// Each handler is shorter than ClaimWait, but the queue in front of the entity is longer.
func TestClaimWaitLimitsTheWholeWaitForAnEntity(t *testing.T) {
	for _, store := range []string{"pgxstore", "pgx", "mysql", "MySQL"} {
		t.Run(store, func(t *testing.T) {
			t.Parallel()
			db, slow := newDatabase(t, store), "DO SLEEP(0.6)"
			if store[0] == 'p' {
				db.exec("CREATE FUNCTION slow() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM pg_sleep(0.6); RETURN NEW; END $$")
				slow = "EXECUTE FUNCTION slow()"
			}
			db.exec("CREATE TRIGGER slow BEFORE UPDATE ON states FOR EACH ROW " + slow)
			var consumers [8]consumer
			for i := range consumers {
				c, err := db.newConsumer(guard)
				must.Succeed(t, err)
				must.Succeed(t, c.Check(t.Context()))
				consumers[i] = c
			}
			var all sync.WaitGroup
			var inFlight atomic.Int32
			for i, c := range consumers {
				all.Go(func() {
					m := message(0, 1) // equal versions all reach the handler
					m.ID += strconv.Itoa(i)
					if err := c.ProcessBatch(t.Context(), []*yekbar.Message{m})[0].Err; errors.Is(err, yekbar.ErrInFlight) {
						inFlight.Add(1)
					} else if err != nil {
						t.Error(err)
					}
				})
			}
			all.Wait()
			if n := inFlight.Load(); n < 2 { // six if they begin at the same moment
				t.Errorf("%d of %d messages gave up their wait", n, len(consumers))
			}
		})
	}
}
