package deploy

import (
	"context"

	"github.com/yekbar-go/yekbar"
)

// WarnOfShard warns of a consumer that would apply the messages of other shards, because it checks
// no tenant. Effects need no such check, because they were planned on this shard.
func (c *Checks) WarnOfShard(ctx context.Context, consumer yekbar.Config) {
	isSafe := consumer.CheckTenant != nil || c.ForEffects
	if c.Can.Shard == nil || isSafe {
		return
	}

	// Earlier checks of the start have asked the server, so the store knows the answer.
	shard, err := c.Can.Shard.Shard(ctx)
	if err != nil || shard == "" {
		return
	}

	c.Warnings.Raise(c.Log, yekbar.Warning{
		Text: "the store is on shard " + shard + ", and the consumer checks no tenant: a message of another shard would be applied here, where no routed query finds its change",
		Mend: "call sqlstore.Keyspace.Check in yekbar.Config.CheckTenant. If the messages are for all shards, or the handler checks them, set a function that returns nil",
	})
}
