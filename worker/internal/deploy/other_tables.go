package deploy

import (
	"context"
	"fmt"

	"github.com/yekbar-go/yekbar/internal/sql/othertables"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/settings"
)

// A store with another Schema or Prefix has tables of its own. If a release changes that setting, its
// consumers look new, and their claims stay behind.

// findInOtherTables returns a refusal if other tables of the database have claims of this consumer
// from the same subscription.
func (c *Checks) findInOtherTables(ctx context.Context) (refusal, err error) {
	store := storage.SQLOf(c.Store)
	if store == nil {
		return nil, nil
	}
	db, dialect, names := store.Database()

	found, err := othertables.Find(ctx, db, dialect, names, c.Claims.Names)
	if err != nil {
		return nil, err
	}

	for _, other := range found {
		if c.readsSameAs(other) {
			return fmt.Errorf("the consumer is new in these tables, but has claims in the tables of %s, so its messages would take effect again. Give the store that setting again. If no copy of an earlier message can come, run with the flags of the new tables: %s",
				other.Setting, settings.ConfirmCommand(c.Consumer)), nil
		}
	}
	return nil, nil
}

// readsSameAs reports whether the worker reads the subscription of a consumer in other tables. Tenants
// with their own tables and brokers may use equal names, so the queues decide where they are known.
func (c *Checks) readsSameAs(other othertables.Consumer) bool {
	queues := settings.Parse(other.Settings).Queues
	if len(queues) > 0 && len(queueHashes(c.Source)) > 0 {
		return ReadsOneOf(c.Source, queues)
	}
	return other.Subscription != "" && other.Subscription == c.Caps.Subscription
}
