package brokers

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/brokerurl"
)

const (
	// ForeignMaxSize is the size of the largest message, in bytes.
	ForeignMaxSize = 8 << 20
	// leftover is how long the broker keeps messages if verify is killed.
	leftover = 24 * time.Hour
	// askAgain is the pause between two questions to a broker.
	askAgain = 100 * time.Millisecond
)

// Names has the flags of verify that describe a worker's queue.
type Names struct {
	Stream, Topic, Group string   // "": a new name for each run
	Creates              []string // what the worker creates itself: stream, consumer, topic or queue
}

func (n Names) workerCreates(things ...string) bool {
	return slices.ContainsFunc(things, func(thing string) bool { return slices.Contains(n.Creates, thing) })
}

// A Foreign is a queue for workers that are somebody else's program, and report nothing.
// The command verify uses it.
type Foreign struct {
	foreignQueue
	Names          // with the new names filled in
	Hosts []string // HOST:PORT
	// HidesDelivered is set if Empty doesn't see the messages that a worker holds. It
	// is then exact only after WorkersGone.
	HidesDelivered bool
	// ByOffset is set if an acknowledgement also covers all earlier messages, as on Kafka.
	ByOffset bool
	// KeepsLeases is set if WorkersGone can't end the leases of a dead worker, as on SQS. That
	// worker may have asked for a lease of any length.
	KeepsLeases bool
	// Lease is after how long a message comes again that a living worker has not answered.
	// It grows if the worker creates its queue with a longer one. Kafka and RabbitMQ ignore it.
	Lease time.Duration
	// LongestHold is the longest time for which Empty has seen a worker hold a message.
	// It is 0 on Kafka and RabbitMQ.
	LongestHold time.Duration
	// Variables are further variables that a worker needs for this broker.
	Variables map[string]string

	heldSince time.Time // see noteHeld

	url  *brokerurl.URL
	undo []func(context.Context) error // for Close, which begins with the last
}

// A foreignQueue is the part of a Foreign that differs by broker.
type foreignQueue interface {
	// Publish publishes a message to the queue, even if it has done so before.
	Publish(ctx context.Context, m yekbar.Message) error
	// Empty reports whether all messages are acknowledged.
	Empty(ctx context.Context) (bool, error)
	// Subscribed reports whether a worker waits for messages. One that only polls may
	// never count. The error is a MissingError until the worker has created its queue.
	Subscribed(ctx context.Context) (bool, error)
	// WorkersGone must be called after a worker has ended. It lets the broker take that
	// worker's messages back. all says that no other worker runs.
	WorkersGone(ctx context.Context, all bool) error
	// SourceURL returns the URL with which worker number n opens one of Yekbar's adapters.
	SourceURL(serverURL string, n int) string
	// observe finds out what the running worker asks of the broker.
	observe(ctx context.Context, s *Sightings, restart Restart) error
}

// A MissingError names something that the worker has not created.
type MissingError string

func (e MissingError) Error() string { return string(e) + " doesn't exist" }

// A UsageError says why the flags or the samples don't fit the broker.
type UsageError struct{ error }

// exists refuses a fixed name that something on the broker has already.
func exists(thing string) error {
	return UsageError{errors.New(thing + " exists already, and verify touches nothing that it has not made: use a broker for tests, or delete it yourself if your worker or a killed run has left it")}
}

// ForeignForms lists the URLs of the brokers whose queues can be Foreign.
const ForeignForms = "nats://HOST:PORT, kafka://HOST:PORT, amqp://USER:PASSWORD@HOST:PORT/VHOST, redis://HOST:PORT, " +
	"sqs+http://HOST:PORT, or for a webhook endpoint http://127.0.0.1:PORT/PATH?format=stripe"

// foreignKinds has these brokers. open fills in f. It makes new names from run.
var foreignKinds = map[*kind]struct {
	open                 func(ctx context.Context, f *Foreign, run string) error
	creates              []string
	stream, topic, group string // patterns of valid names; "": the broker has no such thing
}{
	natsKind:    {openForeignNATS, []string{"stream", "consumer"}, natsName, `[^\s.*>]+(\.[^\s.*>]+)*`, natsName},
	kafkaKind:   {openForeignKafka, []string{"topic"}, "", `[\w.-]{1,249}`, `.+`},
	rabbitKind:  {openForeignRabbit, []string{"queue"}, "", `.+`, ""},
	redisKind:   {openForeignRedis, nil, "", `.+`, `.+`},
	sqsKind:     {openForeignSQS, []string{"queue"}, "", `([\w-]{1,80}|[\w-]{1,75}\.fifo)`, ""},
	webhookKind: {openForeignWebhook, nil, "", "", ""},
}

const natsName = `[^\s.*>/\\]+`

// ParseForeign is Parse for these brokers.
func ParseForeign(raw string) (*Broker, error) {
	b, err := parse(raw, func() string { return ForeignForms })
	if err == nil && foreignKinds[b.kind].open == nil {
		return nil, errors.New(b.name + " is not supported here; use " + ForeignForms)
	}
	return b, err
}

// Check returns all problems of the names at a broker. A nil b is the embedded one.
func (n Names) Check(b *Broker) (problems []error) {
	k := natsKind
	if b != nil {
		k = b.kind
	}
	has := foreignKinds[k]
	for _, f := range []struct{ flag, name, valid string }{{"stream", n.Stream, has.stream}, {"topic", n.Topic, has.topic}, {"group", n.Group, has.group}} {
		switch {
		case f.name == "":
		case f.flag == "stream" && k == redisKind:
			problems = append(problems, errors.New("--stream is for NATS; give the stream of Redis with --topic"))
		case k == webhookKind:
			problems = append(problems, fmt.Errorf("--%s: an endpoint has only its URL; leave it out", f.flag))
		case f.valid == "":
			problems = append(problems, fmt.Errorf("--%s: %s has none; leave it out", f.flag, k.name))
		case len(f.name) > 255 || !regexp.MustCompile("^"+f.valid+"$").MatchString(f.name):
			problems = append(problems, fmt.Errorf("--%s: %q is not a name that %s takes there; give one name, without wildcards", f.flag, f.name, k.name))
		}
	}
	for _, thing := range n.Creates {
		if !slices.Contains(has.creates, thing) {
			problems = append(problems, fmt.Errorf("--creates: %q doesn't fit %s; use %s", thing, k.name, strings.Join(append(has.creates, "tables"), ", ")))
		}
	}
	return problems
}

// OpenForeign makes a queue, except for the parts that the worker creates. run is unique,
// and has only letters and digits. If a name is in use, the error is a UsageError.
func (b *Broker) OpenForeign(ctx context.Context, n Names, run string, lease time.Duration) (*Foreign, error) {
	f := &Foreign{Names: n, Lease: lease, url: b.url}
	if b.kind != rabbitKind && b.kind != webhookKind && len(b.url.Path()) > 0 {
		return nil, UsageError{errors.New("leave out the path; give fixed names with --stream, --topic and --group")}
	}
	if err := foreignKinds[b.kind].open(ctx, f, run); err != nil {
		return nil, errors.Join(err, f.Close(ctx))
	}
	return f, nil
}

// Close deletes the queue, also if the worker has created it.
func (f *Foreign) Close(ctx context.Context) (err error) {
	for _, undo := range slices.Backward(f.undo) {
		err = errors.Join(err, undo(ctx))
	}
	return err
}

// closes has Close end a connection. That fails for one that is lost, which changes no verdict.
func (f *Foreign) closes(end func(context.Context)) {
	f.undo = append(f.undo, func(ctx context.Context) error { end(ctx); return nil })
}

// noteHeld updates LongestHold. Empty calls it, and says whether a worker holds a message.
func (f *Foreign) noteHeld(held bool) {
	switch {
	case !held:
		f.heldSince = time.Time{}
	case f.heldSince.IsZero():
		f.heldSince = time.Now()
	default:
		f.LongestHold = max(f.LongestHold, time.Since(f.heldSince))
	}
}
