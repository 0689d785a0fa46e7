package pgxstore

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage/sqlvalue"
)

// announceTimeout bounds one NOTIFY. If it fails, relays of other processes find
// the messages by polling.
const announceTimeout = 5 * time.Second

// wake wakes relays and effects after a COMMIT. Other processes get one NOTIFY at a time:
// commits that come meanwhile share the next one.
func (s *backend) wake(list wakeList) {
	if list.isEmpty() {
		return
	}
	list.ring(&s.bell)

	if s.config.Announce && s.announcer.add(list) {
		go func() {
			for next := s.announcer.take(); !next.isEmpty(); next = s.announcer.take() {
				s.announce(next)
			}
		}()
	}
}

// An announcer collects the wakeList for the next NOTIFY.
type announcer struct {
	mu      sync.Mutex
	next    wakeList
	sending bool
}

// add reports whether the caller must start sending.
func (a *announcer) add(list wakeList) (start bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.next.add(list)
	start = !a.sending
	a.sending = true
	return start
}

// take returns the list to send. If it is empty, the sender must stop.
func (a *announcer) take() wakeList {
	a.mu.Lock()
	defer a.mu.Unlock()
	list := a.next
	a.next = wakeList{}
	a.sending = !list.isEmpty()
	return list
}

func (s *backend) announce(list wakeList) {
	ctx, cancel := context.WithTimeout(context.Background(), announceTimeout)
	defer cancel()
	// The transaction is committed, so that an error can't be returned. Relays
	// find the messages by polling.
	_, _ = s.pool.Exec(ctx, "SELECT pg_notify($1, $2)", s.channel(), list.payload())
}

// channel returns the name of the schema's channel: one database may have several
// schemas. It is a hash, because PostgreSQL allows 63 bytes.
func (s *backend) channel() string {
	return "yekbar_outbox_" + hex.EncodeToString(sqlvalue.HashKey(s.names.SchemaName()))
}

// errPooled is returned if a pooler is between the relay and the server. A pooler
// in transaction mode accepts LISTEN, and then drops the notifications.
var errPooled = errors.New("pgxstore: can't listen through a pooler such as PgBouncer: connect the relay to the server itself, or leave RelayConfig.Listen off")

// Listen implements outboxtable.Listener. It recognises a pooler by the ID of the
// server's process, which is another one than the connection was told.
func (q outboxQueue) Listen(ctx context.Context, heard func()) error {
	conn, err := q.s.connectOutsidePool(ctx)
	if err != nil {
		return connectError(ctx, err)
	}
	defer func() { _ = conn.Close(context.WithoutCancel(ctx)) }() // it only reads, so that nothing can be lost

	if err := q.s.beginListening(ctx, conn); err != nil {
		return err
	}
	heard() // for messages that were added before

	for {
		notification, err := awaitNotification(ctx, conn)
		if err != nil {
			return fmt.Errorf("pgxstore: listen for messages of the outbox: %w", mark(yekbar.ErrUnavailable, err))
		}
		parseWakeList(notification.Payload).ring(&q.s.bell)
		heard()
	}
}

// listenTimeout is how long the listening connection may be quiet before it gets a ping. It also
// limits each of its statements.
const listenTimeout = 15 * time.Second

func (s *backend) beginListening(ctx context.Context, conn *pgx.Conn) error {
	ctx, cancel := context.WithTimeout(ctx, listenTimeout)
	defer cancel()

	var pid uint32
	if err := conn.QueryRow(ctx, "SELECT pg_backend_pid()", pgx.QueryExecModeExec).Scan(&pid); err != nil {
		return statementError(ctx, "SELECT pg_backend_pid()", err)
	}
	if pid != conn.PgConn().PID() {
		return errPooled
	}

	_, err := conn.Exec(ctx, "LISTEN "+pgx.Identifier{s.channel()}.Sanitize())
	return statementError(ctx, "LISTEN", err)
}

// awaitNotification returns the next notification. Only a ping tells a quiet outbox from a
// connection that has gone silent. pgx keeps the notifications that arrive during a ping.
func awaitNotification(ctx context.Context, conn *pgx.Conn) (*pgconn.Notification, error) {
	for {
		waiting, cancel := context.WithTimeout(ctx, listenTimeout)
		notification, err := conn.WaitForNotification(waiting)
		wasQuiet := err != nil && waiting.Err() != nil && ctx.Err() == nil
		cancel()
		if !wasQuiet {
			return notification, err
		}

		pinging, cancel := context.WithTimeout(ctx, listenTimeout)
		err = conn.Ping(pinging)
		cancel()
		if err != nil {
			return nil, err
		}
	}
}

// connectOutsidePool logs in as the pool would. Its BeforeConnect may set a password that changes.
func (s *backend) connectOutsidePool(ctx context.Context) (*pgx.Conn, error) {
	config := s.pool.Config() // a copy
	limitWaits(config)
	if config.BeforeConnect != nil {
		if err := config.BeforeConnect(ctx, config.ConnConfig); err != nil {
			return nil, err
		}
	}
	return pgx.ConnectConfig(ctx, config.ConnConfig)
}
