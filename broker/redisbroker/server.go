package redisbroker

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"

	"github.com/redis/go-redis/v9"
)

// A client for a cluster sends a command without a key to any server. This file asks the
// right ones.

// defaultMaxValue is Redis' default of proto-max-bulk-len, in bytes.
const defaultMaxValue = 512 << 20

// infoScript returns the text of INFO. Because it has a key, every kind of client sends it
// to the master that has the stream.
var infoScript = newScript(`return redis.call('INFO')`)

// serverInfo returns the fields of INFO, from the server that has the stream.
func serverInfo(ctx context.Context, c redis.UniversalClient, stream string) (map[string]string, error) {
	reply, err := infoScript.run(ctx, c, stream)
	if err != nil {
		return nil, err
	}
	text, ok := reply.(string)
	if !ok {
		return nil, fmt.Errorf("%w: %T, want a text", errReply, reply)
	}
	return parseInfo(text), nil
}

func parseInfo(text string) map[string]string {
	info := map[string]string{}
	for line := range strings.Lines(text) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), ":")
		info[name] = value
	}
	return info
}

// tooOld returns an error that names the server's version, if the server has refused a
// command because it is older than Redis 6.2. The version alone does not decide: other
// servers that speak the protocol may give a lower one than they implement.
func tooOld(ctx context.Context, c redis.UniversalClient, stream string, refused error) error {
	if !hasNoCode(refused) {
		return nil
	}

	// If the version can't be read, the caller reports the refusal itself.
	info, _ := serverInfo(ctx, c, stream)
	var major, minor int
	parsed, _ := fmt.Sscanf(info["redis_version"], "%d.%d", &major, &minor)

	isRecent := major > 6 || (major == 6 && minor >= 2)
	if parsed < 2 || isRecent {
		return nil
	}
	return fmt.Errorf("the server is Redis %s, and 6.2 or later is needed: upgrade it (%w)", info["redis_version"], refused)
}

// askEachServer returns the answers of all servers that answer, because each server of a cluster
// may get a stream. It fails if none does.
func askEachServer[T any](ctx context.Context, client redis.UniversalClient, ask func(context.Context, redis.UniversalClient) (T, error)) ([]T, error) {
	ctx, cancel := limitConnecting(ctx, client)
	defer cancel()

	shards, ok := client.(interface {
		ForEachShard(context.Context, func(context.Context, *redis.Client) error) error
	})
	if !ok {
		answer, err := ask(ctx, client)
		return []T{answer}, err
	}

	var mu sync.Mutex
	var answers []T
	err := shards.ForEachShard(ctx, func(ctx context.Context, server *redis.Client) error {
		answer, err := ask(ctx, server)
		mu.Lock()
		defer mu.Unlock()
		if err == nil {
			answers = append(answers, answer)
		}
		return err
	})
	if len(answers) == 0 {
		return nil, errors.Join(errors.New("no server answers"), err)
	}
	return answers, nil
}

// readMaxValue returns the longest value that a server accepts. Hosted servers often refuse the
// command CONFIG; then it returns Redis' default.
func readMaxValue(ctx context.Context, client redis.UniversalClient) (int, error) {
	values, err := client.ConfigGet(ctx, "proto-max-bulk-len").Result()
	if err != nil && meaningOf(err) == outage {
		return 0, err
	}

	n, err := strconv.Atoi(values["proto-max-bulk-len"])
	if err != nil || n <= 0 {
		return defaultMaxValue, nil //nolint:nilerr // the server did not tell it
	}
	return n, nil
}

// findNewMaster has a client for a cluster look for the masters again, in the background, if
// a server did not answer. By itself the client does that only once a minute, and uses a
// dead master until then.
func findNewMaster(ctx context.Context, c redis.UniversalClient, err error) {
	cluster, ok := c.(interface{ ReloadState(context.Context) })
	if !ok {
		return
	}

	if unanswered(err) && !errors.Is(err, context.Canceled) {
		cluster.ReloadState(ctx)
	}
}
