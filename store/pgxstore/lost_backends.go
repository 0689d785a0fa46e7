package pgxstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
)

// maxLost is how many lost transactions are remembered.
const maxLost = 64

// lostBackends remembers the transactions whose connection was lost.
//
// A backend is the server's process for one connection. It may not notice the loss for a long
// time. Meanwhile its transaction locks the claim, and every retry of the message fails with
// ErrInFlight. So the store's next transaction terminates that backend.
//
// To make its backend easy to find, each transaction takes an advisory lock with a random key,
// its token. The lock ends with the transaction. So a backend that has moved on to other work,
// as it does behind a pooler, is not terminated.
type lostBackends struct {
	mu     sync.Mutex
	tokens []int64
}

// add remembers the token of a transaction whose connection is closed. If the list is full, it
// forgets the oldest token.
func (l *lostBackends) add(token int64) {
	if token == 0 {
		return
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	if slices.Contains(l.tokens, token) {
		return
	}
	if len(l.tokens) == maxLost {
		l.tokens = l.tokens[1:]
	}
	l.tokens = append(l.tokens, token)
}

func (l *lostBackends) any() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.tokens) > 0
}

// end terminates the backends of lost transactions, so that nobody
// waits for their claims. Its error matters only if the next claim is in flight;
// see explainInFlight.
func (l *lostBackends) end(ctx context.Context, conn *pgx.Conn) error {
	l.mu.Lock()
	tokens := slices.Clone(l.tokens)
	l.mu.Unlock()

	for _, token := range tokens {
		if _, err := conn.Exec(ctx, terminateBackend, token); err != nil {
			return err
		}
		l.mu.Lock()
		l.tokens = slices.DeleteFunc(l.tokens, func(t int64) bool { return t == token })
		l.mu.Unlock()
	}
	return nil
}

// explainInFlight adds to an ErrInFlight why lostBackends.end failed: the claim
// may be that of a lost transaction.
func explainInFlight(err, lostErr error) error {
	if lostErr == nil || !errors.Is(err, yekbar.ErrInFlight) {
		return err
	}
	return fmt.Errorf("%w (the backend of a lost connection could not be ended: %w)", err, lostErr)
}
