package sqlstore

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar/internal/sql/sqlconn"
	"github.com/yekbar-go/yekbar/internal/sql/sqlerror"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/dberr"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

// An orphan is a server process whose connection was lost before the transaction
// had ended. If the network has failed silently, the server may notice only hours
// later. Until then the process holds the claim, and other attempts would wait for
// it in vain. The store ends its orphans before its next transaction. SQLite has
// none.
type orphan struct {
	xid string // PostgreSQL: the ID of its transaction
	// MariaDB, MySQL: its CONNECTION_ID() and the client's address. A restarted
	// server gives the same IDs to other clients.
	id   int64
	host string
}

type orphans struct {
	mu   sync.Mutex
	list []orphan
}

// maxOrphans is more than can ever matter. An orphan that the store doesn't end
// goes away by itself when its server notices the lost connection.
const maxOrphans = 64

func (o *orphans) add(n orphan) {
	if n.xid == "" && n.id == 0 {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.list) < maxOrphans {
		o.list = append(o.list, n)
	}
}

func (o *orphans) any() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.list) > 0
}

func (o *orphans) take() []orphan {
	o.mu.Lock()
	defer o.mu.Unlock()
	list := o.list
	o.list = nil
	return list
}

// rememberOrphan remembers t's server process, to be ended before the next
// transaction.
func (t *transaction) rememberOrphan() {
	t.store.orphans.add(orphan{xid: t.xid, id: t.info.mariaDB.id, host: t.info.mariaDB.host})
}

// endOrphans ends all orphans over t's connection, before BEGIN. The attempt goes
// on if that fails, and the error is reported when a claim has waited in vain.
//
// If the server refuses to end an orphan, the store doesn't try again: it lacks the
// rights. After any other error it tries again in its next transaction, because
// this connection may be dead too.
func (s *backend) endOrphans(t *transaction) {
	list := s.orphans.take()
	if len(list) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(t.ctx, 2*time.Second)
	defer cancel()
	for _, o := range list {
		end := t.endOrphanMariaDB
		if s.dialect == PostgreSQL {
			end = t.endOrphanPostgreSQL
		}
		if err := end(private(ctx), o); err != nil {
			t.orphanErr = fmt.Errorf("the server process of a lost connection may still hold the claim, and could not be ended: %w", err)
			if refused := dberr.FromServer(err) || errors.Is(err, errUnlisted); !refused || dberr.ContextErr(ctx) != nil {
				s.orphans.add(o)
			}
		}
	}
}

func (t *transaction) endOrphanPostgreSQL(ctx context.Context, o orphan) error {
	_, err := t.conn.ExecContext(ctx, query.Clauses(
		"SELECT pg_catalog.pg_terminate_backend(pid)",
		"FROM pg_catalog.pg_stat_activity",
		"WHERE backend_xid = '"+o.xid+"'::pg_catalog.xid8::pg_catalog.xid AND pid <> pg_catalog.pg_backend_pid()",
	))
	return err
}

var errUnlisted = errors.New("SHOW PROCESSLIST didn't list the connection, so it can't be told from another client's")

func (t *transaction) endOrphanMariaDB(ctx context.Context, o orphan) error {
	if o.host == "" {
		return fmt.Errorf("%w; if connection %d is still open, end it with KILL", errUnlisted, o.id)
	}
	if o.id == t.info.mariaDB.id { // the server was restarted
		return nil
	}
	err := sqlconn.WithDriver(t.conn, func(any) error {
		host, err := t.guard.conn.clientAddress(ctx, o.id)
		if err != nil || host != o.host {
			return err
		}
		return t.guard.conn.exec(ctx, fmt.Sprintf("KILL CONNECTION %d", o.id))
	})
	if number, ok := sqlerror.Number(err); ok && number == dberr.NoSuchThread {
		return nil
	}
	return err
}
