package cluster_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/worker"
)

// Writers on all nodes add messages that are numbered within their key. Three relays, whose
// connections go to all nodes, publish them to a broker that refuses some.
func (g galera) testRelays(t *testing.T) {
	const keys, each = 6, 60
	shops, url := g.newShops(t)
	p := &orderWatch{t: t, random: rand.New(rand.NewPCG(1, 2)), next: map[string]int{}}
	var relays []worker.Runner
	for range 3 {
		s := openShop(t, "mysql", url, yekbar.Config{})
		s.db.SetConnMaxLifetime(200 * time.Millisecond)
		relays = append(relays, must.Get(outbox.NewRelay(s.store, p, outbox.RelayConfig{
			Lease: 3 * time.Second, PollMax: 50 * time.Millisecond, Backoff: yekbar.Backoff{Min: 10 * time.Millisecond, Max: 20 * time.Millisecond},
			Logger: slog.New(slog.DiscardHandler),
		})))
	}
	ended := make(chan error)
	go func() { ended <- worker.RunAll(t.Context(), relays...) }()
	t.Cleanup(func() { check(t, <-ended) })
	together(t, shops, func(s *shop) (err error) {
		box := must.Get(outbox.New(s.store, outbox.Config{}))
		for i := 0; i < each && err == nil; i++ {
			key := strconv.Itoa(i % keys)
			err = again(func() error {
				return s.store.InTx(t.Context(), func(ctx context.Context, tx *sql.Tx) error {
					var number []byte
					err := tx.QueryRowContext(ctx, "INSERT INTO total VALUES (10 + "+key+", 0) ON DUPLICATE KEY UPDATE n = n + 1 RETURNING n").Scan(&number)
					if err != nil {
						return err
					}
					return box.AddOrdered(ctx, tx, &yekbar.Message{Topic: "orders", OrderingKey: key, Payload: number})
				})
			})
		}
		return err
	})
	await.Success(t, func() error {
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.published != len(shops)*each {
			return fmt.Errorf("%d of %d messages are published", p.published, len(shops)*each)
		}
		return nil
	})
	shops[0].await(t, "SELECT COUNT(*) = 0 FROM yekbar_outbox_messages")
}

// An orderWatch is a publisher that fails the test if a message overtakes one of its key.
type orderWatch struct {
	t         *testing.T
	mu        sync.Mutex
	random    *rand.Rand
	next      map[string]int // by key
	published int            // without repeats
}

func (p *orderWatch) MaxSize() int                { return 0 }
func (p *orderWatch) Close(context.Context) error { return nil }

func (p *orderWatch) Publish(_ context.Context, ms []*yekbar.Message) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	result := &broker.PublishError{Failed: map[int]error{}}
	for i, m := range ms {
		switch number, next := must.Get(strconv.Atoi(string(m.Payload))), p.next[m.OrderingKey]; {
		case p.random.IntN(10) == 0:
			result.Failed[i] = errors.New("not now")
			continue
		case number > next:
			p.t.Errorf("message %d of key %s came before message %d", number, m.OrderingKey, next)
		case number == next:
			p.next[m.OrderingKey]++
			p.published++
		}
		result.Confirmed = append(result.Confirmed, i)
	}
	if len(result.Failed) == 0 {
		return nil
	}
	return result
}
