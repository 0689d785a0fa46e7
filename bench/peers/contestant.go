package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
)

// A contestant is one way to take orders into the database.
type contestant struct {
	name  string
	about string
	// share is how many orders it gets, in per cent of --messages, so that fast and
	// slow contestants take about the same time.
	share int
	// queue creates the queue from which the contestant gets its orders. It runs in
	// the benchmark's process.
	queue func(ctx context.Context, s *site) (queue, error)
	// work takes orders until ctx ends. It runs in the contestant's own process.
	work func(ctx context.Context, w *work) error
	// writesOnly contestants don't wait for their statements, so they skip workloads that read.
	writesOnly bool
	// readsOnly contestants differ from another one only in how they read, so they skip the other workloads.
	readsOnly bool
	// broken contestants make mistakes, which proves that the benchmark finds lost
	// and doubled orders. They run only if --only names them.
	broken bool
	// program is the path of this benchmark as an earlier commit has it; "": this program.
	program string
}

// skips reports whether the contestant takes no part in a workload.
func (c contestant) skips(w workload) bool {
	return (c.writesOnly && w.reads) || (c.readsOnly && !w.reads)
}

// A queue holds the orders of one turn.
type queue interface {
	publish(ctx context.Context, orders []order) error
	// left returns how many orders are not acknowledged.
	left(ctx context.Context) (int, error)
	close(ctx context.Context) error
}

const (
	// reference is the contestant with which the others are compared.
	reference = "hand-written"
	// unbatched is Yekbar with one message a transaction. Batches must not be slower.
	unbatched = "yekbar"
)

var contestants = []contestant{
	{name: reference, about: "NATS JetStream, pgx: BEGIN, INSERT … ON CONFLICT DO NOTHING, UPDATE, COMMIT, DoubleAck", share: 100, queue: natsPull, work: handWritten},
	{name: "hand-tuned", about: "the same with BEGIN and INSERT in one round trip, and an Ack that it doesn't wait for", share: 100, queue: natsPull, work: handTuned},
	{name: unbatched, about: "worker, pgxstore and natsbroker with a Handler", share: 100, queue: natsAndParked, work: yekbarHandler},
	{name: "yekbar-write-back", about: "the same, but the handler reads without FOR UPDATE", share: 100, queue: natsAndParked, work: yekbarWriteBack, readsOnly: true},
	{name: "yekbar-statement", about: "the same with a StatementHandler: one round trip", share: 100, queue: natsAndParked, work: yekbarStatement, writesOnly: true},
	{name: "yekbar-batch", about: "the same with a BatchHandler and batches of up to 100", share: 400, queue: natsAndParked, work: yekbarBatch, writesOnly: true},
	{name: "yekbar-adaptive", about: "the same with a Handler and batches of the size that the worker finds", share: 400, queue: natsAndParked, work: yekbarAdaptive},
	{name: "yekbar-queued", about: "the same, and the handler's statement is sent with COMMIT", share: 400, queue: natsAndParked, work: yekbarQueued},
	{name: "watermill", about: "Router, watermill-nats with JetStream; the transaction of the hand-written one", share: 100, queue: natsStream, work: watermillNATS},
	{name: "watermill-sql", about: "Router, watermill-sql; claim and change in the subscriber's transaction", share: 100, queue: watermillTable, work: watermillSQL},
	{name: "river", about: "unique jobs by InsertTx, completed by JobCompleteTx", share: 50, queue: riverJobs, work: riverWorker},

	{name: "acknowledges-first", about: "broken: like hand-written, but acknowledges before COMMIT", share: 100, queue: natsPull, work: acknowledgesFirst, broken: true},
	{name: "looks-first", about: "broken: reads whether the order was handled instead of using a constraint", share: 100, queue: natsPull, work: looksFirst, broken: true},
}

func find(name string) (contestant, error) {
	i := slices.IndexFunc(contestants, func(c contestant) bool { return c.name == name })
	if i < 0 {
		return contestant{}, fmt.Errorf("there is no contestant %q; use some of %s", name, strings.Join(names(), ", "))
	}
	return contestants[i], nil
}

func names() []string {
	all := make([]string, len(contestants))
	for i, c := range contestants {
		all[i] = c.name
	}
	return all
}

// choose returns the contestants that --only names, or all that are not broken.
func choose(only string) ([]contestant, error) {
	if only == "" {
		return slices.DeleteFunc(slices.Clone(contestants), func(c contestant) bool { return c.broken }), nil
	}
	return list(only, find)
}
