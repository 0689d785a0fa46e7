package upkeep_test

import (
	"testing"

	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/yekbartest"
)

func TestEmptiedTablesOnVitess(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	vitess := servers.StartVitess(t, servers.Options{},
		servers.Keyspace{Name: "main", Shards: []string{"0"}},
		servers.Keyspace{Name: "shop", Shards: []string{"-80", "80-"}, VSchema: `{"sharded": true}`},
	)

	for _, target := range []string{"main", "shop:80-"} {
		s := newSite(t, "MySQL", driverOf(t, "MySQL").On(func(testing.TB) string { return vitess.Target(target) }))
		s.migrate()
		s.truncate(schema.Version)
		st := s.migrate()
		s.sell(st, "a")

		yekbartest.Reset(s, st)
		s.sell(st, "b")
	}
}
