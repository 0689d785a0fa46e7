package deploy

import (
	"context"
	"fmt"

	"github.com/yekbar-go/yekbar"
)

// CheckShard refuses a consumer that would apply the messages of other shards, because it checks no
// tenant. Effects and timers need no such check, because they were written on this shard.
func (c *Checks) CheckShard(ctx context.Context, consumer yekbar.Config) error {
	isSafe := consumer.CheckTenant != nil || c.NoBroker
	if isSafe {
		return nil
	}

	shard, err := c.Store.Shard(ctx)
	if err != nil || shard == "" {
		return err
	}
	return fmt.Errorf("the store is on shard %s, and the consumer checks no tenant, so a message of another shard would be applied here, "+
		"where no routed query finds its change: call sqlstore.Keyspace.Check in yekbar.Config.CheckTenant. "+
		"If the messages are for all shards, or the handler checks them, set a function that returns nil", shard)
}
