package main

import (
	"context"
	"encoding/json"
	"errors"
	"sync"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

const claimSQL = "INSERT INTO handled (id) VALUES ($1) ON CONFLICT DO NOTHING"

// handWritten is what an experienced engineer writes in an afternoon. A constraint
// decides whether a message is new. The acknowledgement comes last, and the server
// confirms it.
func handWritten(ctx context.Context, w *work) error {
	return consume(ctx, w, func(ctx context.Context, msg jetstream.Msg) error {
		if err := w.handle(ctx, msg); err != nil {
			return err
		}
		return msg.DoubleAck(ctx)
	})
}

// handle makes an order's change, unless it was made before.
func (w *work) handle(ctx context.Context, msg jetstream.Msg) error {
	var o order
	if err := json.Unmarshal(msg.Data(), &o); err != nil {
		return err
	}
	err := pgx.BeginFunc(ctx, w.pool, func(tx pgx.Tx) error {
		return w.once(ctx, tx, msg.Headers().Get(idHeader), o)
	})
	if err == nil {
		w.committed(msg.Data())
	}
	return err
}

// once makes an order's change in a transaction, unless it was made before.
// Contestants use it whose library has nothing for that.
func (w *work) once(ctx context.Context, tx pgx.Tx, id string, o order) error {
	claim, err := tx.Exec(ctx, claimSQL, id)
	if err != nil || claim.RowsAffected() == 0 {
		return err
	}
	return w.change(ctx, tx, o)
}

// handTuned is the code of an engineer who counts round trips. BEGIN goes with the claim, and
// nobody waits for the acknowledgement: if that is lost, the claim stops the copy.
func handTuned(ctx context.Context, w *work) error {
	return consume(ctx, w, func(ctx context.Context, msg jetstream.Msg) error {
		var o order
		if err := json.Unmarshal(msg.Data(), &o); err != nil {
			return err
		}
		err := w.pool.AcquireFunc(ctx, func(conn *pgxpool.Conn) error { // closes a connection that stays in a transaction
			return w.onceTuned(ctx, conn, msg.Headers().Get(idHeader), o)
		})
		if err != nil {
			return err
		}
		w.committed(msg.Data())
		return msg.Ack()
	})
}

func (w *work) onceTuned(ctx context.Context, conn *pgxpool.Conn, id string, o order) error {
	begin, fresh := &pgx.Batch{}, false
	begin.Queue("BEGIN")
	begin.Queue(claimSQL, id).Exec(func(claim pgconn.CommandTag) error {
		fresh = claim.RowsAffected() == 1
		return nil
	})
	err := conn.SendBatch(ctx, begin).Close()
	if err == nil && fresh {
		err = w.change(ctx, conn, o)
	}
	end := "COMMIT"
	if err != nil {
		end = "ROLLBACK"
	}
	_, endErr := conn.Exec(ctx, end)
	return errors.Join(err, endErr)
}

// consume handles messages in w.Clients goroutines. A message whose handler fails
// goes back to the server.
func consume(ctx context.Context, w *work, take func(context.Context, jetstream.Msg) error) error {
	nc, err := nats.Connect(w.NATS)
	if err != nil {
		return err
	}
	defer nc.Close()
	js, err := jetstream.New(nc)
	if err != nil {
		return err
	}
	consumer, err := js.Consumer(ctx, w.Queue, durable)
	if err != nil {
		return err
	}
	messages, err := consumer.Messages()
	if err != nil {
		return err
	}
	var all sync.WaitGroup
	for range w.Clients {
		all.Go(func() {
			for {
				msg, err := messages.Next()
				if err != nil {
					return // the consumer was stopped
				}
				if err := take(ctx, msg); err != nil {
					w.log.Warn("an order failed", "error", err)
					if err := msg.Nak(); err != nil {
						w.log.Warn("it comes again later", "error", err)
					}
				}
			}
		})
	}
	<-ctx.Done()
	messages.Stop()
	all.Wait()
	return nil
}
