package deploy

import (
	"context"

	"github.com/yekbar-go/yekbar"
)

// WarnOfShard reports a consumer that would apply the messages of other shards. Effects need no
// check, because they were planned on this shard.
func (d *Checks) WarnOfShard(ctx context.Context, consumer yekbar.Config) {
	if d.Can.Shard == nil || consumer.CheckTenant != nil || d.ForEffects {
		return
	}
	// The checks of the start have asked the server, so the store knows the answer.
	if shard, err := d.Can.Shard.Shard(ctx); err == nil && shard != "" {
		d.Warnings.Raise(d.Log, yekbar.Warning{
			Text: "the store is on shard " + shard + ", and the consumer checks no tenant: a message of another shard would be applied here, where no routed query finds its change",
			Mend: "call sqlstore.Keyspace.Check in yekbar.Config.CheckTenant. If the messages are for all shards, or the handler checks them, set a function that returns nil",
		})
	}
}
