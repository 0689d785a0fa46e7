package nats

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/test/harness/subprocess"
	"github.com/yekbar-go/yekbar/worker"
)

// workerRole names the worker processes that tests start.
const workerRole = "nats worker"

// A workerChild is the configuration of a worker process. Its handler does what the
// message's payload says, and then inserts a row into effects: "poison" kills the process,
// "fail" fails, and a duration waits that long.
type workerChild struct {
	Store, Database string
	Source          string        // URL for OpenSource
	Timeout         time.Duration // of the handler
	Unblocked       int           // how many messages are handled before SIGTERM; the others wait for it; 0: all
	CapsMemory      bool          // the handler is useMemory, and the process is killed above memoryCap
	Worker          childWorkerConfig
}

// A childWorkerConfig has the fields of worker.Config that tests set.
type childWorkerConfig struct {
	Concurrency, Batch int
	Prefetch           int
	Order              worker.Order
	SingleProcess      bool
	Grace              time.Duration
	StartTimeout       time.Duration
}

// runWorkerChild runs a worker until SIGTERM, or until the test process has ended.
func runWorkerChild(ctx context.Context, c workerChild, _ <-chan string) (err error) {
	db, err := storeNamed(c.Store).Open(ctx, c.Database, nil)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	handler := followPayload
	if c.Unblocked > 0 {
		handler = blockAfter(c.Unblocked, ctx.Done())
	}
	if c.CapsMemory {
		handler = useMemory
		go killAboveCap(ctx)
	}
	p, err := db.Consumer(handler, yekbar.Config{Timeout: c.Timeout})
	if err != nil {
		return err
	}
	source, err := natsbroker.OpenSource(ctx, c.Source)
	if err != nil {
		return err
	}
	w, err := worker.New(source, p, worker.Config{
		Concurrency: c.Worker.Concurrency, Batch: c.Worker.Batch, Prefetch: c.Worker.Prefetch, Order: c.Worker.Order, SingleProcess: c.Worker.SingleProcess, Grace: c.Worker.Grace, StartTimeout: c.Worker.StartTimeout,
		Backoff: yekbar.Backoff{Min: 100 * time.Millisecond, Max: 500 * time.Millisecond},
	})
	if err != nil {
		return errors.Join(err, source.Close(ctx))
	}
	subprocess.Say("running")
	context.AfterFunc(ctx, func() { subprocess.Say("stopping") })
	return w.Run(ctx)
}

// followPayload does what the payload says, then inserts the effect.
func followPayload(ctx context.Context, m *yekbar.Message, exec func(string) error) error {
	what := string(m.Payload)
	switch d, err := time.ParseDuration(what); {
	case what == "poison":
		_ = syscall.Kill(os.Getpid(), syscall.SIGKILL)
		<-ctx.Done()
		return ctx.Err()
	case what == "fail":
		return errors.New("as told")
	case err == nil:
		subprocess.Say("handling %s", m.ID)
		select {
		case <-time.After(d):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	if strings.ContainsAny(m.ID, "'\\") {
		return fmt.Errorf("the ID %q can't be part of a statement", m.ID)
	}
	return exec("INSERT INTO effects (id) VALUES ('" + m.ID + "')")
}

// blockAfter handles so many messages at once, and the others after release is closed.
func blockAfter(unblocked int, release <-chan struct{}) func(context.Context, *yekbar.Message, func(string) error) error {
	var begun atomic.Int64
	return func(ctx context.Context, m *yekbar.Message, exec func(string) error) error {
		if begun.Add(1) > int64(unblocked) {
			select {
			case <-release:
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		return followPayload(ctx, m, exec)
	}
}
