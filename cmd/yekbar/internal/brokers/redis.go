package brokers

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/redis/go-redis/v9"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/brokerurl"
	"github.com/yekbar-go/yekbar/broker/redisbroker"
)

var redisKind = &kind{
	name:         "Redis",
	schemes:      []string{"redis", "rediss"},
	subscription: "redis://HOST:PORT/STREAM/GROUP",
	server:       "redis://HOST:PORT",
	open: func(ctx context.Context, rawURL, _ string) (broker.Source, error) {
		return redisbroker.OpenSource(ctx, rawURL)
	},
	makeQueue:     makeRedisQueue,
	ensureOptions: []string{"start"},
}

func makeRedisQueue(ctx context.Context, u *brokerurl.URL, run Run) (_ *Queue, err error) {
	if len(u.Path()) > 0 {
		u.Problem("use redis://HOST:PORT, or rediss://, without a path: the demo makes its own stream")
	}
	hosts := u.Hosts("6379")
	client, err := redisbroker.Client(u)
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, client.Close())
		}
	}()
	stream := "yekbar-demo:" + run.Name
	if err := redisbroker.EnsureGroup(ctx, client, redisbroker.SourceConfig{Stream: stream, Group: run.Group, Lease: run.Lease}); err != nil {
		return nil, err
	}
	if err := client.Expire(ctx, stream, run.Leftover).Err(); err != nil {
		return nil, fmt.Errorf("stream %s: %w", stream, err)
	}

	// The messages of a demo need not outlast the server.
	publisher, err := redisbroker.NewPublisher(ctx, client, redisbroker.PublisherConfig{AllowVolatile: true})
	if err != nil {
		return nil, err
	}
	return &Queue{
		Topic: stream, Publisher: publisher, PublisherURL: withOptions(u.Raw(), "allow_volatile", "true"),
		Targets: hosts[:1], Undecodable: makeUndecodable("content-type"),
		Source: func(_ int, via []string) (string, string) {
			return withOptions(withPath(through(u, via), stream, run.Group), "lease", run.Lease.String()), ""
		},
		Backlog: func(ctx context.Context) (Backlog, error) { return redisBacklog(ctx, client, stream, run.Group) },
		Remove:  func(ctx context.Context) error { return deleteRedisStream(ctx, client, stream) },
		Close:   client.Close,
	}, nil
}

func deleteRedisStream(ctx context.Context, client *redis.Client, stream string) error {
	if err := client.Del(ctx, stream).Err(); err != nil {
		return fmt.Errorf("can't delete the stream %s; delete it with redis-cli del %[1]s: %w", stream, err)
	}
	return nil
}

// mostCounted limits how many waiting entries redisBacklog reads to count them.
const mostCounted = 100_000

// redisBacklog returns the backlog of a group. The group's lag is missing in
// Redis 6.2, and too high after a restart of 7.0. So the entries decide whether any waits.
func redisBacklog(ctx context.Context, client *redis.Client, stream, group string) (Backlog, error) {
	groups, err := client.XInfoGroups(ctx, stream).Result()
	if err != nil {
		return Backlog{}, fmt.Errorf("the group of stream %s: %w", stream, err)
	}
	i := slices.IndexFunc(groups, func(g redis.XInfoGroup) bool { return g.Name == group })
	if i < 0 {
		return Backlog{}, fmt.Errorf("the stream %s has no group %s", stream, group)
	}
	g, limit := groups[i], mostCounted
	if g.Lag > 0 {
		limit = 1
	}
	const count = `return #redis.call('XRANGE', KEYS[1], ARGV[1], '+', 'COUNT', ARGV[2])`
	waiting, err := client.Eval(ctx, count, []string{stream}, "("+g.LastDeliveredID, limit).Int64()
	if err != nil {
		return Backlog{}, fmt.Errorf("the entries of stream %s: %w", stream, err)
	}
	if waiting > 0 {
		waiting = max(waiting, g.Lag)
	}
	return Backlog{Waiting: uint64(waiting), Unsettled: uint64(g.Pending), Whole: true}, nil
}
