package sqlerror

import "github.com/yekbar-go/yekbar/store/schema"

// MigrationWarning returns a warning if the migration between two versions can break callers of
// outbox_add, and otherwise "". sqlscan.ExplainOutboxOptions explains the error that they then get.
func MigrationWarning(d schema.Dialect, from, to int) string {
	hadOnlyJSONB := from == 6 || from == 7
	if d != schema.PostgreSQL || !hadOnlyJSONB || to < 8 {
		return ""
	}
	return "from version 8 on, a program that passes a map or a struct as the options of outbox_add must write $4::jsonb. " +
		"Otherwise pgx fails on each new connection. The cast works with all versions, so deploy it first"
}
