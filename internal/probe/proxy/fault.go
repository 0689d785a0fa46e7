package proxy

import (
	"context"
	"fmt"
	"strings"
	"time"
)

// A Message is one message from a client to the server.
type Message struct {
	// Connection is the number of the connection, from 1 in the order in which they
	// were opened.
	Connection int
	// Text is what the message asks the server to do. For PostgreSQL it is the SQL
	// of a Query or Execute (the proxy finds that of an Execute in earlier Bind and
	// Parse messages), or "commit" for a Sync that commits. For MySQL it is
	// the SQL of a COM_QUERY or COM_STMT_EXECUTE, for NATS the control line, and
	// for AMQP the name of a method that tests look for, such as basic.ack. For
	// other messages it is empty.
	Text string
	// Commits has the statements of the transaction that this message commits: by COMMIT,
	// or because they run outside a transaction.
	Commits []string
	// Raw is the message's bytes. They are valid only during the call of Match.
	Raw []byte
}

// A Match selects the message at which a fault happens. The proxy calls it for
// every message of every connection, one call at a time.
type Match func(Message) bool

// Commit matches SQL that commits, also if it is one of several statements.
func Commit(m Message) bool {
	for statement := range strings.SplitSeq(m.Text, ";") {
		words := strings.Fields(statement)
		if len(words) > 0 && strings.EqualFold(words[0], "COMMIT") {
			return true
		}
	}
	return false
}

// Contains matches messages whose Text contains part, ignoring case.
func Contains(part string) Match {
	part = strings.ToLower(part)
	return func(m Message) bool { return strings.Contains(strings.ToLower(m.Text), part) }
}

// An Action is what a fault does.
type Action int

// A cut closes both sides of the connection. Silence keeps both open and drops
// every byte, and it hides from each side that the other one has closed its
// connection. So the server keeps its side of a dead connection, as behind a broken
// network.
const (
	// CutBefore cuts the connection before the message reaches the server.
	CutBefore Action = iota + 1
	// CutAfterReply passes the message on, waits for the complete reply, drops it
	// and cuts the connection.
	CutAfterReply
	// SilentBefore silences the connection before the message reaches the server.
	SilentBefore
	// SilentAfterReply passes the message on, waits for the complete reply, drops
	// it and silences the connection.
	SilentAfterReply
	// Delay delays the message, and all that follow it, by Fault.Delay.
	Delay
	// Fail keeps a statement from the database, and lets the server answer with a transient
	// error. The connection stays open. A failed COMMIT rolls its transaction back.
	// The error is 40001 on PostgreSQL. On MySQL it is 1205, and 1213 for a COMMIT.
	Fail
)

// A Fault breaks a connection once.
type Fault struct {
	// On selects the message. Nil selects the next one.
	On Match
	// Pass is how many matching messages are passed on first.
	Pass int
	Do   Action
	// Delay is how long the action Delay lasts.
	Delay time.Duration
}

// An Armed is a fault that will happen, or has happened.
type Armed struct {
	fault    Fault
	fired    chan struct{}
	released chan struct{}
	err      error
}

// Fired returns a channel that is closed when the fault has happened: the
// connection is cut or silent, the delay has begun, or the statement is replaced.
// It is also closed if the server ends the connection before its reply. Err then
// returns an error.
func (a *Armed) Fired() <-chan struct{} { return a.fired }

// Err returns nil if the fault has happened as intended. Call it after Fired is closed.
func (a *Armed) Err() error { return a.err }

// Wait waits until the fault has happened, and returns Err.
func (a *Armed) Wait(ctx context.Context) error {
	select {
	case <-a.fired:
		return a.err
	case <-ctx.Done():
		return fmt.Errorf("proxy: the fault has not happened: %w", context.Cause(ctx))
	}
}

// Release ends a Delay before its time. Call it at most once.
func (a *Armed) Release() { close(a.released) }

func (a *Armed) fire(err error) {
	a.err = err
	close(a.fired)
}
