package doctor

import (
	"strings"

	"github.com/yekbar-go/yekbar/internal/dbadmin"
	"github.com/yekbar-go/yekbar/store/schema"
)

// rights reports whether the user may read and change the tables. If not, it adds
// one finding that grants the rights to all tables. Without it, each later check
// would fail on its own. MariaDB hides tables from a user without rights, so that
// they would seem to be missing.
func (e *examination) rights() bool {
	if e.SQL == nil || e.Dialect == schema.SQLite {
		return true
	}
	for _, table := range schema.StoreTables() {
		if err := e.denied(table); err != nil {
			e.unreadable("rights", err)
			return false
		}
	}
	var lacking []string
	for _, o := range optionalTables {
		if e.tablesVersion < o.since {
			continue
		}
		if err := e.denied(o.table); dbadmin.IsDenied(err) {
			lacking = append(lacking, e.Names.Bare(e.Dialect, o.table)+", so "+o.loss)
		} else if err != nil {
			e.failed("rights", err)
			return true
		}
	}
	if len(lacking) == 0 {
		e.ok("rights", "this user may read and change the tables")
	} else if grant, err := e.Grant(e.ctx); err != nil {
		e.failed("rights", err)
	} else {
		e.add("rights", Warning, grant, "this user lacks rights to %s", strings.Join(lacking, "; and to "))
	}
	return true
}

// optionalTables are the tables that a user needs no rights to in order to handle messages.
var optionalTables = []struct {
	table string
	since int // the version that added it
	loss  string
}{
	{schema.WorkerMinutes, 5, "it can't record or show the rates and health of workers"},
	{schema.MessageLinks, 5, "it can't record or show links between messages"},
	{schema.EntityVersions, 6, "it can't run consumers with Config.Entity"},
	{schema.EffectRates, 6, "it can't share the rate limit of an effect"},
}

func (e *examination) denied(table string) error {
	return e.Allowed(e.ctx, table, "SELECT", "INSERT", "UPDATE", "DELETE")
}
