package keys_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"modernc.org/sqlite"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/worker"
)

// A lookCounter connects to SQLite, and counts the statements that ask for pauses or due messages.
type lookCounter struct {
	path  string
	looks atomic.Int64
}

func (*lookCounter) Driver() driver.Driver { return &sqlite.Driver{} }

func (c *lookCounter) Connect(context.Context) (driver.Conn, error) {
	conn, err := c.Driver().Open(c.path)
	return countedConn{conn, c}, err
}

type countedConn struct {
	driver.Conn
	counter *lookCounter
}

func (c countedConn) Prepare(text string) (driver.Stmt, error) {
	if strings.Contains(text, "INDEXED BY") || strings.Contains(text, "paused_reason\nFROM") {
		c.counter.looks.Add(1)
	}
	return c.Conn.Prepare(text)
}

func doNothing(context.Context, *effect.Call) ([]byte, error) { return nil, nil }

func TestIdleWorkersShareTheirStatements(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		counter := &lookCounter{path: filepath.Join(t.TempDir(), "idle.db")}
		db := sql.OpenDB(sqlstore.Guard(counter))
		defer db.Close()
		db.SetMaxOpenConns(1)
		store := sqlstore.New(db, sqlstore.SQLite, sqlstore.Config{})
		must.Succeed(t, store.Migrate(t.Context()))

		var running sync.WaitGroup
		defer running.Wait()
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		for i := range 10 {
			e := must.Get(effect.New(fmt.Sprint("effect-", i), store, doNothing, nil, effect.Config{}))
			w := must.Get(e.Worker(worker.Config{Logger: slog.New(slog.DiscardHandler)}))
			running.Go(func() {
				if err := w.Run(ctx); err != nil {
					t.Error(err)
				}
			})
			<-time.After(730 * time.Millisecond)
		}

		<-time.After(5 * time.Second)
		counter.looks.Store(0)
		<-time.After(20 * time.Second)
		if n := counter.looks.Load(); n < 30 || n > 50 {
			t.Errorf("ten idle workers sent %d statements in 20 s, want 30 to 50", n)
		}
	})
}

func TestACommitRingsOnlyForThoseWithWork(t *testing.T) {
	for _, store := range []string{"pgxstore", "modernc"} {
		t.Run(store, func(t *testing.T) {
			s := newSite(t, store, 2)
			bell := s.backend.OutboxBell()
			wantRung := func(want string, do func()) {
				t.Helper()
				bells := []<-chan struct{}{bell.Rung(), bell.EffectRung("charge"), bell.EffectRung("mail")}
				do()

				var got []string
				for i, name := range []string{"anybody", "charge", "mail"} {
					select {
					case <-bells[i]:
						got = append(got, name)
					default:
					}
				}
				if strings.Join(got, " ") != want {
					t.Errorf("the bell rang for %q, want %s", got, want)
				}
			}
			commit := func(id string, fn func(context.Context, any) error) func() {
				return func() {
					claims := []yekbar.Claim{{Consumer: consumer, MessageID: id}}
					must.Get(s.store.Attempt(t.Context(), claims, func(ctx context.Context, tx any, _ []int) error { return fn(ctx, tx) }))
				}
			}

			box := must.Get(outbox.New(s.store, outbox.Config{}))
			charge := must.Get(effect.New("charge", s.store, doNothing, nil, effect.Config{}))
			wantRung("anybody", commit("a", func(ctx context.Context, tx any) error { return box.Add(ctx, tx, &yekbar.Message{Topic: "orders"}) }))
			wantRung("anybody charge", commit("b", func(ctx context.Context, tx any) error { return charge.Plan(ctx, tx, &yekbar.Message{}) }))
			wantRung("anybody charge mail", box.Nudge)
		})
	}
}
