package brokers

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/cloudevents"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/internal/probe/proxy"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/internal/text/words"
)

// shortestWindow is the shortest time for which a stream drops copies.
const shortestWindow = 100 * time.Millisecond

type foreignNATS struct {
	*Foreign
	js          jetstream.JetStream
	anyConsumer bool   // the worker creates its consumer, under a name that no flag gives
	last        uint64 // the sequence number of the last published message
}

func openForeignNATS(ctx context.Context, f *Foreign, run string) error {
	ownConsumer := f.workerCreates("stream", "consumer")
	q := &foreignNATS{Foreign: f, anyConsumer: ownConsumer && f.Group == ""}
	fixedSubject := f.Topic != ""
	f.foreignQueue, f.Hosts = q, f.url.Hosts("4222")
	f.Stream, f.Topic, f.Group = cmp.Or(f.Stream, "YEKBAR_VERIFY_"+run), cmp.Or(f.Topic, "yekbar-verify."+run+".orders"), cmp.Or(f.Group, "worker")
	nc, err := natsbroker.ConnectURL(f.url)
	if err != nil {
		return err
	}
	f.closes(func(context.Context) { nc.Close() })
	if q.js, err = jetstream.New(nc); err != nil {
		return err
	}
	_, err = q.js.Stream(ctx, f.Stream)
	if err == nil {
		return exists(fmt.Sprintf("the stream %q", f.Stream))
	}
	if errors.Is(err, jetstream.ErrStreamNotFound) && fixedSubject {
		var other string
		other, err = q.js.StreamNameBySubject(ctx, f.Topic)
		if err == nil {
			return exists(fmt.Sprintf("the stream %q with the subject %q", other, f.Topic))
		}
	}
	if !errors.Is(err, jetstream.ErrStreamNotFound) {
		return fmt.Errorf("can't look for the stream %s (JetStream must be enabled: nats-server -js): %w", f.Stream, err)
	}
	if !f.workerCreates("stream") {
		// With the run in its description, this fails if another run has just created the stream.
		if _, err := q.js.CreateStream(ctx, jetstream.StreamConfig{
			Name: f.Stream, Description: "made by yekbar verify, which deletes it at the end of the run " + run,
			Subjects: []string{f.Topic}, MaxAge: leftover, Duplicates: shortestWindow,
		}); err != nil {
			return fmt.Errorf("can't create the stream %s: %w", f.Stream, err)
		}
	}
	f.undo = append(f.undo, func(ctx context.Context) error { return deleteStream(ctx, q.js, f.Stream) })
	if ownConsumer {
		return nil
	}
	return natsbroker.EnsureConsumer(ctx, q.js, natsbroker.SourceConfig{Stream: f.Stream, Durable: f.Group, AckWait: f.Lease})
}

func (q *foreignNATS) SourceURL(serverURL string, _ int) string {
	return withPath(serverURL, q.Stream, q.Group)
}

// Publish sends the plain ID as Nats-Msg-Id, where most consumers look for it.
func (q *foreignNATS) Publish(ctx context.Context, m yekbar.Message) error {
	attributes, err := cloudevents.NATS.Write(&m)
	if err != nil {
		return err
	}
	msg := &nats.Msg{Subject: q.Topic, Data: m.Payload, Header: nats.Header{jetstream.MsgIDHeader: {m.ID}}}
	for _, h := range append(attributes, m.Header...) {
		msg.Header.Set(h.Name, string(h.Value))
	}
	ack, err := q.js.PublishMsg(ctx, msg)
	if err == nil && ack.Duplicate {
		ack, err = q.publishCopy(ctx, msg)
	}
	if err == nil {
		q.last = ack.Sequence
	}
	return err
}

// publishCopy shortens the time for which the stream drops copies. It restores that time,
// because a worker can create its stream again only with the same settings.
func (q *foreignNATS) publishCopy(ctx context.Context, msg *nats.Msg) (*jetstream.PubAck, error) {
	stream, err := q.js.Stream(ctx, q.Stream)
	if err != nil {
		return nil, err
	}
	short := stream.CachedInfo().Config
	short.Duplicates = shortestWindow
	ack := &jetstream.PubAck{Duplicate: true}
	for err == nil && ack.Duplicate {
		// A change wakes the server's clean-up of IDs, which may still read the former time and
		// sleep for that long. So each try makes another change.
		short.Duplicates += time.Microsecond
		if _, err = q.js.UpdateStream(ctx, short); err != nil {
			break
		}
		wait.For(ctx, shortestWindow)
		ack, err = q.js.PublishMsg(ctx, msg)
	}
	_, restoreErr := q.js.UpdateStream(ctx, stream.CachedInfo().Config)
	return ack, errors.Join(err, restoreErr)
}

// includes reports whether one of the patterns matches the subject of the samples.
func (q *foreignNATS) includes(patterns ...string) bool {
	return slices.ContainsFunc(patterns, func(p string) bool { return server.SubjectsCollide(p, q.Topic) })
}

// consumers returns the worker's consumers, or a MissingError.
func (q *foreignNATS) consumers(ctx context.Context) (all []*jetstream.ConsumerInfo, err error) {
	stream, err := q.js.Stream(ctx, q.Stream)
	if errors.Is(err, jetstream.ErrStreamNotFound) || (err == nil && !q.includes(stream.CachedInfo().Config.Subjects...)) {
		return nil, MissingError(fmt.Sprintf("a stream %q with the subject %q", q.Stream, q.Topic))
	} else if err != nil {
		return nil, err
	}
	list := stream.ListConsumers(ctx)
	for c := range list.Info() {
		filters := c.Config.FilterSubjects
		if len(filters) == 0 {
			filters = []string{cmp.Or(c.Config.FilterSubject, ">")}
		}
		if (q.anyConsumer || c.Name == q.Group) && q.includes(filters...) {
			all = append(all, c)
			q.Lease = max(q.Lease, c.Config.AckWait)
		}
	}
	if list.Err() == nil && all == nil {
		return nil, MissingError(fmt.Sprintf("the worker's consumer of the subject %q", q.Topic))
	}
	return all, list.Err()
}

func (q *foreignNATS) Empty(ctx context.Context) (bool, error) {
	all, err := q.consumers(ctx)
	if errors.As(err, new(MissingError)) {
		return false, nil // some workers create their consumer anew at each start
	}
	q.noteHeld(slices.ContainsFunc(all, func(c *jetstream.ConsumerInfo) bool { return c.NumAckPending > 0 }))

	// NumPending alone would not do: it counts a new message late.
	return !slices.ContainsFunc(all, func(c *jetstream.ConsumerInfo) bool {
		return c.NumPending > 0 || c.NumAckPending > 0 || c.Delivered.Stream < q.last
	}), err
}

func (q *foreignNATS) Subscribed(ctx context.Context) (bool, error) {
	all, err := q.consumers(ctx)
	return slices.ContainsFunc(all, isRead), err
}

func isRead(c *jetstream.ConsumerInfo) bool { return c.PushBound || c.NumWaiting > 0 }

// WorkersGone gives the dead worker's messages back in its place. That only saves the time
// until their lease ends.
func (q *foreignNATS) WorkersGone(ctx context.Context, _ bool) error {
	all, _ := q.consumers(ctx)
	for i := 0; i < 5 && slices.ContainsFunc(all, isRead) && wait.For(ctx, askAgain); i++ {
		all, _ = q.consumers(ctx) // until the server has noticed that the connection is closed
	}
	for _, c := range all {
		for seq := c.AckFloor.Stream + 1; seq <= c.Delivered.Stream; seq++ {
			// The server ignores this for a message that is acknowledged.
			_ = q.js.Conn().Publish(fmt.Sprintf("$JS.ACK.%s.%s.1.%d.%d.0.0", q.Stream, c.Name, seq, c.Delivered.Consumer), []byte("-NAK"))
		}
	}
	return ctx.Err()
}

var (
	natsRequest   = regexp.MustCompile(`^H?PUB \$JS\.API\.(STREAM|CONSUMER)\.(?:DURABLE\.|MSG\.)?(CREATE|UPDATE|INFO|NAMES|NEXT)\.?([^.\s]*)\.?([^.\s]*)`)
	natsSubscribe = regexp.MustCompile(`^SUB ([^_$\s]\S*)`) // not an inbox
)

func (q *foreignNATS) observe(_ context.Context, s *Sightings, restart Restart) error {
	s.note("verify publishes to the subject %q of the stream %q.", q.Topic, q.Stream)
	return q.watch(s, restart, func(m proxy.Message) {
		if found := natsSubscribe.FindStringSubmatch(m.Text); found != nil {
			s.note("The worker subscribes to the subject %q.", found[1])
		}
		if found := natsRequest.FindStringSubmatch(m.Text); found != nil {
			q.see(s, strings.ToLower(found[1]), found[2], found[3], found[4], m.Raw[max(0, bytes.IndexByte(m.Raw, '{')):])
		}
	})
}

// see notes a request of JetStream's API. thing is "stream" or "consumer".
func (q *foreignNATS) see(s *Sightings, thing, verb, stream, consumer string, body []byte) {
	var request struct {
		Subject  string
		Subjects []string
		Config   jetstream.ConsumerConfig
	}
	_ = json.Unmarshal(body, &request) // most requests have no body
	subjects := slices.Concat(request.Subjects, request.Config.FilterSubjects, strings.Fields(request.Subject+" "+request.Config.FilterSubject))
	what := "a stream"
	if stream != "" {
		what = fmt.Sprintf("the stream %q", stream)
		s.suggest("--stream", stream, q.Stream)
	}
	if thing == "consumer" {
		what = fmt.Sprintf("the consumer %q of %s", consumer, what)
	}
	if consumer != "" && !q.anyConsumer {
		s.suggest("--group", consumer, q.Group)
	}
	if len(subjects) > 0 {
		what += " for " + words.Quoted(subjects)
		if !q.includes(subjects...) {
			s.suggest("--topic", strings.NewReplacer("*", "NAME", ">", "NAME").Replace(subjects[0]))
		}
	}
	switch verb {
	case "CREATE", "UPDATE":
		s.note("The worker creates %s.", what)
		if !q.workerCreates("stream", thing) {
			s.suggest("--creates", thing)
		}
	case "NEXT":
		s.note("The worker reads %s.", what)
	default:
		s.note("The worker looks for %s.", what)
	}
}
