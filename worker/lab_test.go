package worker_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/trail"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

// A lab has a broker and a database in memory, and worker processes that can be
// killed. All of them run the consumer "inventory". Its handlers count in the
// database how often each message takes effect.
type lab struct {
	t      *testing.T
	broker *membroker.Broker
	store  *memtest.Store
	places string // begins the place of each message, to tell the subscriptions of replicas apart

	// These make something wrong in the processes that start afterwards.
	changeDatabase func(*database)
	hidePlaces     bool // the worker can't tell a redelivery from another copy of the message
	hideClaims     bool // Look finds no claim
	hideKey        bool // the worker doesn't learn the key that yekbar.Config.OrderingKey reads
	hideLimit      bool // the worker doesn't know after how many deliveries the broker gives up
}

// newLab returns a lab with a typical broker, whose capabilities change may
// change.
func newLab(t *testing.T, change func(*broker.Capabilities)) *lab {
	caps := membroker.Typical()
	if change != nil {
		change(&caps)
	}
	return &lab{t: t, broker: membroker.New(membroker.Config{Capabilities: caps}), store: memtest.New()}
}

type handler = yekbar.Handler[*memstore.Tx]

// open makes a process that doesn't run yet.
func (l *lab) open(h handler, yc yekbar.Config, wc worker.Config) (*process, error) {
	p := &process{killed: new(atomic.Bool)}
	p.db = &database{Store: l.store, killed: p.killed}
	if l.changeDatabase != nil {
		l.changeDatabase(p.db)
	}
	consumer, err := yekbar.NewConsumer("inventory", p.db, h, yc)
	if err != nil {
		return nil, err
	}
	if wc.Logger == nil {
		wc.Logger = slog.New(slog.DiscardHandler)
	}
	// A write every 15 s makes hours of virtual time slow. The tests of internal/records/minutes and
	// the simulation run workers with these writes.
	wc.NoMinutes = true
	var processor worker.Processor = consumer
	if l.hideClaims {
		processor = wrongLook{consumer}
	}
	if l.hideKey {
		processor = keylessProcessor{consumer}
	}
	p.w, err = worker.New(&killableSource{l.broker.Source(topic), p.killed, l.hideLimit, l.hidePlaces, l.places}, processor, wc)
	return p, err
}

// start starts a process. It is stopped at the end of the test, also if it was
// killed.
func (l *lab) start(h handler, yc yekbar.Config, wc worker.Config) *process {
	l.t.Helper()
	p, err := l.open(h, yc, wc)
	if err != nil {
		l.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- p.w.Run(ctx) }()
	p.stop = sync.OnceValue(func() error {
		cancel()
		return <-ended
	})
	l.t.Cleanup(func() { _ = p.stop() }) // tests that need the error call stop themselves
	return p
}

// runBriefly runs a process for a minute, or until it refuses to start, and
// returns the result of Run.
func (l *lab) runBriefly(yc yekbar.Config, wc worker.Config) error {
	p, err := l.open(applyAll, yc, wc)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	return p.w.Run(ctx)
}

// apply is a message's effect: it counts in the database how often the message
// was applied.
func apply(tx *memstore.Tx, m *yekbar.Message) error {
	n := 0
	if v, ok := tx.Get(m.ID); ok {
		var err error
		if n, err = strconv.Atoi(string(v)); err != nil {
			return err
		}
	}
	return tx.Put(m.ID, []byte(strconv.Itoa(n+1)))
}

// applyAll is a handler that applies every message.
func applyAll(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error { return apply(tx, m) }

// effects returns how often a message took effect.
func (l *lab) effects(id string) int {
	v, ok := l.store.Get(id)
	if !ok {
		return 0
	}
	n, err := strconv.Atoi(string(v))
	if err != nil {
		l.t.Fatal(err)
	}
	return n
}

// appliedOnce returns an error unless each of the messages took effect exactly
// once.
func (l *lab) appliedOnce(ids ...string) error {
	var errs []error
	for _, id := range ids {
		if n := l.effects(id); n != 1 {
			errs = append(errs, fmt.Errorf("%s took effect %d times, want once", id, n))
		}
	}
	return errors.Join(errs...)
}

// appendToKeyLog appends a message to the log of its ordering key. The log is in
// the database, so a rollback removes the message again.
func appendToKeyLog(tx *memstore.Tx, m *yekbar.Message) error {
	log, _ := tx.Get("log of " + m.OrderingKey)
	return tx.Put("log of "+m.OrderingKey, append(log, m.ID+" "...))
}

// keyLog returns the message IDs in the log of an ordering key, with spaces
// between them.
func (l *lab) keyLog(key string) string {
	log, _ := l.store.Get("log of " + key)
	return strings.TrimSpace(string(log))
}

// A process is a worker process.
type process struct {
	w      *worker.Worker
	db     *database
	killed *atomic.Bool
	stop   func() error // ends the worker and returns the result of Run
}

// kill ends the process as SIGKILL does: nothing that it does afterwards reaches
// the database or the broker, and its leases end.
func (p *process) kill() {
	p.killed.Store(true)
	go func() { _ = p.stop() }() // a killed process returns nothing
}

// A database is the store as one process sees it. It can be unavailable, or do
// one thing wrong.
type database struct {
	*memtest.Store
	killed *atomic.Bool
	down   atomic.Bool // no call reaches the database

	pauseFails atomic.Pointer[error] // the error of Paused, if any

	holdHangs        atomic.Bool   // Hold doesn't answer
	forgetsStarts    bool          // Start records nothing
	forgetsFailures  bool          // AddFailure records nothing
	forgetsPositions bool          // SavePositions records nothing
	poolFull         func() bool   // if set, reports whether others use all connections of the pool
	findsEveryClaim  bool          // Claim finds a claim of every message
	findsNoClaim     bool          // Claim finds no claim
	recordTime       time.Duration // how long the answer of Start takes
	attempts         atomic.Int64  // calls of Attempt
	commitTime       atomic.Int64  // how long COMMIT takes
	claimTime        atomic.Int64  // how much longer it takes for each claim

	refuseHold     func(*yekbar.HeldMessage) error // if set, its error is that of Hold
	holdAnswerTime atomic.Int64                    // how long the answer of Hold takes after its COMMIT
	takeAnswer     atomic.Pointer[chan struct{}]   // if set, TakeDue takes messages, and answers when this is closed

	taken sync.Map // the IDs that TakeDue has returned

	lasting string // the message whose handler leaves state in its transaction
}

func (d *database) unavailable() error {
	if d.killed.Load() || d.down.Load() {
		return fmt.Errorf("%w: connection refused", yekbar.ErrUnavailable)
	}
	return nil
}

func (d *database) Attempt(ctx context.Context, cs []yekbar.Claim, fn func(context.Context, *memstore.Tx, []int) error) ([]yekbar.Claimed, error) {
	if len(cs) > 1 && slices.ContainsFunc(cs, func(c yekbar.Claim) bool { return c.Apart && c.MessageID == d.lasting }) {
		return nil, &yekbar.SharingError{What: "SET LOCAL"}
	}
	d.attempts.Add(1)
	if err := d.unavailable(); err != nil {
		return nil, err
	}
	if d.poolFull != nil && d.poolFull() {
		return nil, &yekbar.BusyError{Connections: 4}
	}
	claimed, err := d.Store.Attempt(ctx, cs, func(ctx context.Context, tx *memstore.Tx, fresh []int) error {
		return errors.Join(fn(ctx, tx, fresh), d.unavailable())
	})
	if err == nil {
		sleep(time.Duration(d.commitTime.Load() + int64(len(cs))*d.claimTime.Load()))
	}
	return claimed, err
}

func (d *database) Hold(ctx context.Context, h *yekbar.HeldMessage, version yekbar.Version) (bool, error) {
	if err := d.unavailable(); err != nil {
		return false, err
	}
	if d.refuseHold != nil {
		if err := d.refuseHold(h); err != nil {
			return false, err
		}
	}
	if d.holdHangs.Load() {
		<-ctx.Done()
		return false, ctx.Err()
	}
	if late := time.Duration(d.holdAnswerTime.Load()); late > 0 {
		defer sleep(late)
	}
	return d.Store.Hold(ctx, h, version)
}

func (d *database) TakeDue(ctx context.Context, consumer string, limit int, lease time.Duration) ([]*yekbar.HeldMessage, error) {
	if err := d.unavailable(); err != nil {
		return nil, err
	}
	due, err := d.Store.TakeDue(ctx, consumer, limit, lease)
	for _, h := range due {
		d.taken.Store(h.MessageID, true)
	}
	if answer := d.takeAnswer.Load(); answer != nil && len(due) > 0 {
		select {
		case <-*answer:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return due, err
}

func (d *database) HeldKeys(ctx context.Context, consumer string, filter storage.KeyFilter) ([]string, error) {
	if err := d.unavailable(); err != nil {
		return nil, err
	}
	return d.Store.HeldKeys(ctx, consumer, filter)
}

func (d *database) AddFailure(ctx context.Context, consumer, id, failure string) (storage.Attempts, error) {
	if err := d.unavailable(); err != nil || d.forgetsFailures {
		return storage.Attempts{Failed: 1}, err
	}
	if d.poolFull != nil && d.poolFull() {
		return storage.Attempts{}, &yekbar.BusyError{Connections: 4}
	}
	return d.Store.AddFailure(ctx, consumer, id, failure)
}

func (d *database) Start(ctx context.Context, consumer, id string, within time.Duration) (storage.Attempts, error) {
	if err := d.unavailable(); err != nil || d.forgetsStarts {
		return storage.Attempts{}, err
	}
	if d.recordTime > 0 {
		defer sleep(d.recordTime)
	}
	return d.Store.Start(ctx, consumer, id, within)
}

func (d *database) ClearStart(ctx context.Context, consumer, id string) error {
	if err := d.unavailable(); err != nil {
		return err
	}
	return d.Store.ClearStart(ctx, consumer, id)
}

func (d *database) ClearAttempts(ctx context.Context, consumer, id string) error {
	if err := d.unavailable(); err != nil {
		return err
	}
	return d.Store.ClearAttempts(ctx, consumer, id)
}

func (d *database) Claim(ctx context.Context, consumer, id string) (yekbar.Claimed, error) {
	if err := d.unavailable(); err != nil || d.findsEveryClaim {
		return yekbar.Claimed{}, err
	}
	if d.findsNoClaim {
		return yekbar.Claimed{}, yekbar.ErrNoClaim
	}
	return d.Store.Claim(ctx, consumer, id)
}

func (d *database) Trail() trail.Reader {
	// A test replaces Store while the database is down. This read orders the next one after that.
	d.down.Load()
	return claimByClaim{d.Store.Trail(), d}
}

func (d *database) Paused(ctx context.Context, consumer string) (yekbar.Actor, bool, error) {
	if err := d.unavailable(); err != nil {
		return yekbar.Actor{}, false, err
	}
	if err := d.pauseFails.Load(); err != nil {
		return yekbar.Actor{}, false, *err
	}
	return d.Store.Paused(ctx, consumer)
}

func (d *database) Watermark(ctx context.Context, consumer string, retention time.Duration) (storage.Window, error) {
	if err := d.unavailable(); err != nil {
		return storage.Window{}, err
	}
	return d.Store.Watermark(ctx, consumer, retention)
}

func (d *database) SavePositions(ctx context.Context, consumer string, positions map[string]string) error {
	if err := d.unavailable(); err != nil || d.forgetsPositions {
		return err
	}
	return d.Store.SavePositions(ctx, consumer, positions)
}

// A killableSource is a process's connection to the broker. After the process
// was killed, it does nothing more.
type killableSource struct {
	broker.Source
	killed     *atomic.Bool
	hideLimit  bool
	hidePlaces bool
	places     string
}

// Unwrap hides the other abilities of membroker on purpose.
func (*killableSource) Unwrap() any { return nil }

var _ broker.Positioner = (*killableSource)(nil)

func (s *killableSource) Capabilities() broker.Capabilities {
	c := s.Source.Capabilities()
	if s.hideLimit {
		c.MaxAttempts = 0
	}
	if s.hidePlaces {
		c.StableID = false
	}
	return c
}

func (s *killableSource) Receive(ctx context.Context, limit int) ([]broker.Delivery, error) {
	ds, err := s.Source.Receive(ctx, limit)
	for i, d := range ds {
		ds[i] = &killableDelivery{d, s.killed, s.places}
	}
	return ds, err
}

func (s *killableSource) Close(ctx context.Context) error {
	if s.killed.Load() {
		return nil
	}
	return s.Source.Close(ctx)
}

func (s *killableSource) Positions(ctx context.Context) (map[string]string, error) {
	if s.killed.Load() {
		return nil, broker.ErrOutage
	}
	return s.Source.(broker.Positioner).Positions(ctx)
}

func (s *killableSource) Acknowledged(ctx context.Context, from map[string]string, limit int) iter.Seq2[*yekbar.Message, error] {
	return s.Source.(broker.Positioner).Acknowledged(ctx, from, limit)
}

func (s *killableSource) Rewind(ctx context.Context, positions map[string]string) error {
	return s.Source.(broker.Positioner).Rewind(ctx, positions)
}

type killableDelivery struct {
	broker.Delivery
	killed *atomic.Bool
	places string
}

func (d *killableDelivery) Coordinates() string {
	if at := d.Delivery.Coordinates(); at != "" {
		return d.places + at
	}
	return ""
}

func (d *killableDelivery) unavailable() error {
	if d.killed.Load() {
		return broker.ErrOutage
	}
	return nil
}

func (d *killableDelivery) Ack(ctx context.Context) error {
	if err := d.unavailable(); err != nil {
		return err
	}
	return d.Delivery.Ack(ctx)
}

func (d *killableDelivery) Nack(ctx context.Context, delay time.Duration) error {
	if err := d.unavailable(); err != nil {
		return err
	}
	return d.Delivery.Nack(ctx, delay)
}

func (d *killableDelivery) Extend(ctx context.Context) error {
	if err := d.unavailable(); err != nil {
		return err
	}
	return d.Delivery.Extend(ctx)
}

// ReceivedAt implements broker.Stamped.
func (d *killableDelivery) ReceivedAt() time.Time {
	return d.Delivery.(broker.Stamped).ReceivedAt()
}
