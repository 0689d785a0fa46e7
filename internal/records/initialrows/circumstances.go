package initialrows

import (
	"encoding/json"

	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/records/recovery"
	"github.com/yekbar-go/yekbar/store/schema"
)

// readCircumstances reads the facts that decide whether and how missing rows are put back.
func (i *inspection) readCircumstances() {
	i.withData = i.tableWithData()
	i.loading = i.dialect == schema.PostgreSQL && i.ask(new(int), loadingSession)

	var detail []byte
	if i.Lacks(schema.OutboxLanes) && i.read(&detail, "detail", schema.AuditLog, "WHERE action = '"+audit.PauseAll+"' ORDER BY id DESC") {
		var pause recovery.State
		i.err = json.Unmarshal(detail, &pause)
		i.relaysPaused = pause.Open()
	}
}

// loadingSession finds pg_restore, and psql in the middle of a dump. PostgreSQL's dumps create
// all tables first, so Yekbar's can stay empty for hours while others are loaded. The dumps of
// the other databases fill each table before they create the next.
//
// PostgreSQL hides one role's statements from other roles, so the COPY of psql may go unseen.
const loadingSession = `SELECT 1
FROM pg_catalog.pg_stat_activity
WHERE datname = pg_catalog.current_database()
  AND (application_name = 'pg_restore' OR application_name = 'psql' AND query LIKE '%COPY % FROM stdin;')`

// messageTables get rows only from messages. An idle process also writes to other tables right
// after a TRUNCATE, so rows there are no sign of a restore.
var messageTables = []string{
	schema.ProcessedMessages, schema.HeldMessages, schema.Results, schema.Attempts,
	schema.EffectCalls, schema.EntityVersions, schema.OutboxMessages, schema.QueueMessages,
}

func (i *inspection) tableWithData() string {
	for _, table := range messageTables {
		if i.Has(table) && i.read(new(int), "1", table, "") {
			return table
		}
	}

	// A worker stores its subscription at its start, and none starts without the version. So such
	// a row is older than the loss of the version. In a dump it comes before the claims.
	if i.Lacks(schema.SchemaVersion) && i.Has(schema.Consumers) && i.read(new(int), "1", schema.Consumers, "WHERE subscription IS NOT NULL") {
		return schema.Consumers
	}
	return ""
}
