package outbox

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"syscall"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/outbox"
)

// relayRole names the relay processes that tests start.
const relayRole = "relay"

// A relayChild configures a relay in a process of its own.
type relayChild struct {
	Database, URL string
	Broker        string // a site's name
	Publisher     string // its URL
	Batch         int
	Lease         time.Duration
	Deadly        bool // its process kills itself now and then; see deadly
}

func runRelayChild(ctx context.Context, c relayChild, _ <-chan string) error {
	db, err := openNamed(c.Database, c.URL)
	if err != nil {
		return err
	}
	defer db.close()
	pub, err := siteNamed(c.Broker).publisher(ctx, c.Publisher)
	if err != nil {
		return err
	}
	if c.Deadly {
		pub = deadly{pub}
	}
	log := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelError}))
	relay, err := outbox.NewRelay(db.backend, pub, outbox.RelayConfig{
		Batch: c.Batch, Lease: c.Lease, PollMax: 100 * time.Millisecond, Logger: log,
		Backoff: yekbar.Backoff{Min: 50 * time.Millisecond, Max: 200 * time.Millisecond}, MaxAttempts: 1000,
	})
	if err != nil {
		return err
	}
	return relay.Run(ctx)
}

// deadly sometimes kills its process: before it publishes messages, or after that and
// before the relay records the result. Sometimes it loses the broker's answer, or
// reports a failure that did not happen.
type deadly struct{ broker.Publisher }

func (d deadly) KeepsOrder() bool {
	k, ok := d.Publisher.(broker.KeepingOrder)
	return ok && k.KeepsOrder()
}

func (d deadly) Publish(ctx context.Context, ms []*yekbar.Message) error {
	die := func() { _ = syscall.Kill(os.Getpid(), syscall.SIGKILL) }
	n := rand.IntN(100)
	if n < 2 {
		die()
	}
	err := d.Publisher.Publish(ctx, ms)
	switch {
	case n < 4:
		die()
	case n < 10:
		return fmt.Errorf("%w: the answer was lost", broker.ErrOutage)
	case n < 20 && err == nil:
		return &broker.PublishError{Failed: map[int]error{0: errors.New("refused, says the test")}}
	}
	return err
}
