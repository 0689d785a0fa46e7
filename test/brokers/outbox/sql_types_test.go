package outbox

import (
	"fmt"
	"testing"

	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// JDBC and Npgsql send the types of their parameters, and so do columns in a trigger.
func TestPostgreSQLTakesTextAndJSONArguments(t *testing.T) {
	t.Parallel()
	w := newSharedOutbox(t, drivers.Named(t, "pgx"), servers.PostgreSQL(t))
	const payload, options = `{"units": 1}`, `{"type": "placed"}`
	types := []string{"", "::text", "::varchar", "::json", "::jsonb"}
	add := func(wantType, call string, args ...any) {
		t.Helper()
		w.exec(call, args...)
		if got := w.last("convert_from(payload, 'UTF8') || event_type"); got != payload+wantType {
			t.Errorf("%s has added %q", call, got)
		}
	}
	for function, payloadTypes := range map[string][]string{"outbox_add": types, "outbox_add_bytes": {"", "::bytea"}} {
		for _, payloadType := range payloadTypes {
			for _, key := range []string{"NULL", "'ann'::varchar"} {
				call := fmt.Sprintf("SELECT %s('orders', %s, '%s'%s", oddNames.Table(w.dialect, function), key, payload, payloadType)
				add("", call+")")
				for _, optionsType := range types {
					add("placed", call+", $1"+optionsType+")", options)
					add("", call+", NULL"+optionsType+")")
					add("placed", call+", options => '"+options+"'"+optionsType+")")
				}
			}
		}
	}
	add("placed", "SELECT "+oddNames.Table(w.dialect, "outbox_add")+"('orders', NULL, $1, $2::jsonb)", payload, map[string]string{"type": "placed"})
	w.ok(whole.SQLOf(w.store).MigrateTo(t.Context(), 7))
	add("placed", w.add, "orders", "ann", payload, options)
	w.ok(w.store.Migrate(t.Context()))
	add("placed", w.add, "orders", "ann", payload, options) // it was prepared before the migration
}
