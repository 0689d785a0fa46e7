package redisbroker

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/yekbar-go/yekbar/broker"
)

var _ broker.Distinct = (*Source)(nil)

// QueueIDs implements broker.Distinct. The server's run_id tells servers apart, and changes
// with a restart or a failover. Without the right to INFO there is no ID.
func (s *Source) QueueIDs() []string { return slices.Clone(s.queueIDs) }

func (s *Source) readQueueIDs(ctx context.Context) []string {
	var database int
	switch c := s.client.(type) {
	case interface{ Options() *redis.Options }:
		database = c.Options().DB
	case *redis.Ring:
		database = c.Options().DB
	case *redis.ClusterClient: // a cluster has one database
	default:
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	info, _ := serverInfo(ctx, s.client, s.config.Stream) // receiving works without it
	if info["run_id"] == "" {
		return nil
	}
	return []string{fmt.Sprintf("redis %s %d %q %q", info["run_id"], database, s.config.Stream, s.config.Group)}
}
