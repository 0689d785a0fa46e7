package redisbroker

import (
	"context"
	"errors"
	"fmt"

	"github.com/redis/go-redis/v9"

	"github.com/yekbar-go/yekbar/broker"
)

var errVolatile = errors.New("the server has neither a log nor a replica, so its crash would lose published messages: " +
	"run CONFIG SET appendonly yes, and then put that into the server's configuration. " +
	"If it keeps its data in another way, or messages may be lost, set allow_volatile=true (PublisherConfig.AllowVolatile)")

// refuseVolatile returns an error if a master has its writes only in memory. The outbox deletes a
// message that the server has confirmed, so nobody could send it again.
func refuseVolatile(ctx context.Context, client redis.UniversalClient) error {
	servers, err := askEachServer(ctx, client, readInfo)
	if err != nil {
		return problem(err, "asking whether the server keeps a log")
	}

	for _, info := range servers {
		isVolatile := info["role"] == "master" && info["aof_enabled"] == "0" && info["connected_slaves"] == "0"
		if !isVolatile {
			continue
		}

		// A master keeps this backlog for an hour after it has lost its last replica, or was one.
		if info["repl_backlog_active"] == "1" {
			return fmt.Errorf("yekbar/broker/redisbroker: %w: the replica is away; until it returns, %w", broker.ErrOutage, errVolatile)
		}
		return fmt.Errorf("yekbar/broker/redisbroker: %w", errVolatile)
	}
	return nil
}

// readInfo returns the fields of INFO. There are none if the server refuses that command, as some
// hosted servers do. It needs no right to run scripts, unlike serverInfo.
func readInfo(ctx context.Context, client redis.UniversalClient) (map[string]string, error) {
	text, err := client.Info(ctx).Result()
	if err != nil && meaningOf(err) == outage {
		return nil, err
	}
	return parseInfo(text), nil
}
