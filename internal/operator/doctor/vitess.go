package doctor

import (
	"cmp"

	"github.com/yekbar-go/yekbar/internal/sql/vitess"
)

// vitess says where the session's statements go. Workers report a missing check of tenants.
func (e *examination) vitess(t vitess.Target) {
	if t.Partial() {
		e.ok("server", "Vitess, shard %s of keyspace %s; every statement goes to this shard", t.Shard, t.Keyspace)
		e.skipped("shards", "run yekbar doctor for each shard", "the other shards have their own tables and workers, and were not checked")
	} else {
		e.ok("server", "Vitess, keyspace %s, with one shard; this release refuses a handler that writes to another shard, and keeps its message", cmp.Or(t.Keyspace, "(not named)"))
	}
}
