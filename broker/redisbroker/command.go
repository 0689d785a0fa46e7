package redisbroker

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redis/go-redis/v9"
)

// A command is never repeated by the client library: a repeated XADD would store the
// message twice, and a repeated acknowledgement would be told that the delivery is lost.
// Its reply is raw, because the library's own types for entries are maps, which lose the
// order and the repetitions of fields.
type command struct{ *redis.Cmd }

// NoRetry implements redis.Cmder.
func (command) NoRetry() bool { return true }

func newCommand(ctx context.Context, args ...any) command { return command{redis.NewCmd(ctx, args...)} }

// call sends a command and returns its reply. It returns nil, nil for an empty reply.
func call(ctx context.Context, c redis.UniversalClient, args ...any) (any, error) {
	ctx, cancel := limitConnecting(ctx, c)
	defer cancel()

	cmd := newCommand(ctx, args...)
	_ = c.Process(ctx, cmd) // cmd.Result returns the error as well
	reply, err := cmd.Result()
	if errors.Is(err, redis.Nil) {
		return nil, nil
	}

	findNewMaster(ctx, c, err)
	return reply, err
}

// connectPatience is the shortest time for which a command waits for a connection.
const connectPatience = 10 * time.Second

// limitConnecting limits how long a command waits for a connection. By default, the client library
// dials a silent server for 25 s, and four times as long for a pipeline to a cluster. Meanwhile
// nobody would report the outage, or look for the new master. The wait for the reply has the
// client's own limit.
func limitConnecting(ctx context.Context, c redis.UniversalClient) (context.Context, context.CancelFunc) {
	timeout := readTimeout(c)
	if timeout <= 0 {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, max(connectPatience, 2*timeout))
}

// readTimeout returns how long the client waits for a reply; 0 means that there is no
// limit, or that it is unknown.
func readTimeout(c redis.UniversalClient) time.Duration {
	switch c := c.(type) {
	case *redis.Client:
		return c.Options().ReadTimeout
	case *redis.ClusterClient:
		return c.Options().ReadTimeout
	case *redis.Ring:
		return c.Options().ReadTimeout
	}
	return 0
}

var errReply = errors.New("the server's reply has another form than Redis documents")

// list returns a reply as a list.
func list(v any) ([]any, error) {
	switch v := v.(type) {
	case nil:
		return nil, nil
	case []any:
		return v, nil
	}
	return nil, fmt.Errorf("%w: %T, want a list", errReply, v)
}

// number returns a reply as a number.
func number(v any) (int64, error) {
	if n, ok := v.(int64); ok {
		return n, nil
	}
	return 0, fmt.Errorf("%w: %T, want a number", errReply, v)
}
