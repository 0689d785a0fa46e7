package writeback

import (
	"cmp"
	"database/sql"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"
)

// Config configures a Protector.
type Config struct {
	Isolation sql.IsolationLevel // the level that the user has chosen for this consumer
	Patience  time.Duration      // how long one message may go on losing conflicts

	Consumer string       // "": nothing is logged
	Logger   *slog.Logger // nil: slog.Default()

	// These are errors of the root package, which this package can't import.
	Transient   error
	Outside     error
	MayBeStored []error // after these, a transaction must not run again
}

// A Protector has what the transactions of one consumer share. It is safe for concurrent use.
type Protector struct {
	Habits

	config Config
	rerun  error // stops a handler whose transaction runs again
	writes writes

	raisedTurns turns
	otherTurns  turns // only deadlocks limit them, unless the server's own level is high

	logged [Locking + 1]atomic.Bool // by level
}

// NewProtector returns a Protector that knows nothing about its handler yet.
func NewProtector(c Config) *Protector {
	return &Protector{
		config: c,
		rerun:  fmt.Errorf("%w: the transaction is stopped and runs again, so that no update is lost; return this error", c.Transient),
	}
}

func (p *Protector) turnsAt(l Level) *turns {
	if l.IsRaised() {
		return &p.raisedTurns
	}
	return &p.otherTurns
}

// Committed is called for each new message of a transaction that was committed.
func (p *Protector) Committed(messageType string, w *Watch) {
	had := w.plan.level
	f := w.strongestFinding()

	needed := f.level
	if had == Locking && needed != Usual {
		needed = Locking
	}
	if had != Usual {
		p.committed(messageType, had, needed)
	}

	switch {
	case had.IsRaised() && needed == Raised && w.protection == Snapshot:
		p.logOnce(Raised, "the handler gets the isolation level REPEATABLE READ, because it writes to the table that this statement reads", f.because)
	case had.IsRaised() && needed.IsRaised():
		p.logOnce(Serializable, "the handler gets the isolation level SERIALIZABLE, because it writes to the table that this statement reads", f.because)
	case f.locking != "" && needed == Locking:
		p.logOnce(Locking, "this statement of the handler gets a lock, as with FOR UPDATE, because the handler updates its table", f.locking)
	}
	if f.uncovered != "" && !had.IsRaised() {
		p.logOnce(Usual, "the handler keeps its isolation level, because it takes locks of its own; they must cover what this statement reads", f.uncovered)
	}
}

func (p *Protector) logOnce(l Level, what, statement string) {
	if p.config.Consumer != "" && !p.logged[l].Swap(true) {
		cmp.Or(p.config.Logger, slog.Default()).Info("yekbar: "+what, "consumer", p.config.Consumer, "statement", statement)
	}
}
