package brokers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/redisbroker"
)

// longIdle is an idle time after which every worker takes over a pending entry.
const longIdle = time.Hour

// A foreignRedis is a stream with a group. verify creates both in any case, because
// workers that create them must accept that they exist.
type foreignRedis struct {
	*Foreign
	client     *redis.Client
	publisher  *redisbroker.Publisher
	atTheStart []string  // the server's streams
	goneAt     time.Time // when a worker last ended
}

func openForeignRedis(ctx context.Context, f *Foreign, run string) (err error) {
	q := &foreignRedis{Foreign: f, goneAt: time.Now()}
	f.foreignQueue = q
	f.Hosts = f.url.Hosts("6379")
	f.Topic = cmp.Or(f.Topic, "yekbar-verify:"+run)
	f.Group = cmp.Or(f.Group, "worker")

	// Other clients refuse a URL with an option that they don't know.
	config := redisbroker.PublisherConfig{Payload: f.url.String("payload_field", "")}
	f.Variables = map[string]string{"BROKER_URL": withoutOptions(f.url.Raw(), "payload_field")}
	if q.client, err = redisbroker.Client(f.url); err != nil {
		return UsageError{err}
	}
	f.closes(func(context.Context) { _ = q.client.Close() })

	if found, err := q.client.Exists(ctx, f.Topic).Result(); err != nil {
		return fmt.Errorf("can't look for the stream %s: %w", f.Topic, err)
	} else if found > 0 {
		return exists(fmt.Sprintf("the key %q", f.Topic))
	}
	q.atTheStart = q.streams(ctx)
	if err := redisbroker.EnsureGroup(ctx, q.client, redisbroker.SourceConfig{Stream: f.Topic, Group: f.Group}); err != nil {
		return err
	}
	f.undo = append(f.undo, func(ctx context.Context) error { return deleteRedisStream(ctx, q.client, f.Topic) })
	if err := q.client.Expire(ctx, f.Topic, leftover).Err(); err != nil {
		return fmt.Errorf("stream %s: %w", f.Topic, err)
	}

	config.AllowVolatile = true // the messages of a run need not outlast the server
	if q.publisher, err = redisbroker.NewPublisher(ctx, q.client, config); err != nil {
		return err
	}
	f.closes(func(ctx context.Context) { _ = q.publisher.Close(ctx) })
	return nil
}

func (q *foreignRedis) SourceURL(serverURL string, _ int) string {
	return withOptions(withPath(serverURL, q.Topic, q.Group), "lease", q.Lease.String())
}

func (q *foreignRedis) Publish(ctx context.Context, m yekbar.Message) error {
	m.Topic = q.Topic
	return q.publisher.Publish(ctx, []*yekbar.Message{&m})
}

// Empty also ends the leases that have run out, because Redis has none of its own.
func (q *foreignRedis) Empty(ctx context.Context) (bool, error) {
	b, err := redisBacklog(ctx, q.client, q.Topic, q.Group)
	q.noteHeld(b.Unsettled > 0)
	if err == nil && b.Unsettled > 0 {
		err = q.age(ctx, q.Lease)
	}
	return b.Empty(), err
}

// age gives pending entries the idle time longIdle, if they have been idle for at least so
// long. That saves the minutes for which a worker may wait before it takes an entry over.
// They stay with their consumer, so a worker that takes nothing over never gets them.
func (q *foreignRedis) age(ctx context.Context, idle time.Duration) error {
	pending, err := q.client.XPendingExt(ctx, &redis.XPendingExtArgs{Stream: q.Topic, Group: q.Group, Start: "-", End: "+", Count: 100}).Result()
	for _, p := range pending {
		if p.Idle >= idle && p.Idle < longIdle {
			claim := q.client.Do(ctx, "XCLAIM", q.Topic, q.Group, p.Consumer, idle.Milliseconds(), p.ID, "IDLE", longIdle.Milliseconds(), "JUSTID")
			err = errors.Join(err, claim.Err())
		}
	}
	if err != nil {
		return fmt.Errorf("the pending entries of stream %s: %w", q.Topic, err)
	}
	return nil
}

// Subscribed reports whether a consumer has asked for entries since the last worker ended.
// Servers before Redis 7.2 count only requests that have got an entry.
func (q *foreignRedis) Subscribed(ctx context.Context) (bool, error) {
	sinceGone := time.Since(q.goneAt)
	consumers, err := q.client.XInfoConsumers(ctx, q.Topic, q.Group).Result()
	return slices.ContainsFunc(consumers, func(c redis.XInfoConsumer) bool { return c.Idle < sinceGone }), err
}

func (q *foreignRedis) WorkersGone(ctx context.Context, _ bool) error {
	err := q.age(ctx, 0)
	q.goneAt = time.Now()
	return err
}

// streams returns some of the server's streams. They are only for advice, so an error is ignored.
func (q *foreignRedis) streams(ctx context.Context) []string {
	const keys = 10_000
	names, _, _ := q.client.ScanType(ctx, 0, "", keys, "stream").Result()
	return names
}

// observe looks for the streams and groups that are new.
func (q *foreignRedis) observe(ctx context.Context, s *Sightings, _ Restart) error {
	s.note("verify adds entries to the stream %q, and watches the group %q. The payload is in the field %q; the URL's option payload_field changes that.",
		q.Topic, q.Group, q.url.String("payload_field", "data"))
	for _, stream := range q.streams(ctx) {
		if slices.Contains(q.atTheStart, stream) {
			continue
		}
		groups, _ := q.client.XInfoGroups(ctx, stream).Result() // it may be gone again
		for _, g := range groups {
			if stream != q.Topic || g.Name != q.Group {
				s.note("Since the worker's start, the stream %q has got the group %q.", stream, g.Name)
				s.suggest("--topic", stream, q.Topic)
				s.suggest("--group", g.Name, q.Group)
			}
		}
	}
	return nil
}
