package schema

import (
	"strconv"
	"time"

	"github.com/yekbar-go/yekbar"
)

// RaiseVersionsSQL returns PostgreSQL's statement for yekbar.EntitySession.RaiseVersions.
// It takes RaiseVersionsArgs. Its columns are entity, version, is_time, and message_id.
func (n Names) RaiseVersionsSQL() string {
	const ifHigher = "CASE WHEN excluded.is_time = e.is_time AND excluded.version > e.version"
	// cfg sets lock_timeout before the first lock. The outermost SELECT puts it back after
	// the last one, because ORDER BY needs all rows. A WHERE in place of the CASEs would
	// not return a row that stays as it is.
	return `WITH cfg AS MATERIALIZED (
  SELECT pg_catalog.current_setting('lock_timeout') AS old,
    pg_catalog.set_config('lock_timeout', $3::pg_catalog.text, true) AS new
), raised AS (
  INSERT INTO ` + n.Table(PostgreSQL, EntityVersions) + ` AS e (consumer_name, entity, version, is_time, message_id, raised_at)
  SELECT $1::pg_catalog.text, j.v->>0, (j.v->>1)::pg_catalog.int8, (j.v->>2)::pg_catalog.bool, j.v->>3, pg_catalog.clock_timestamp()
  FROM cfg, pg_catalog.json_array_elements($2::pg_catalog.text::pg_catalog.json) WITH ORDINALITY AS j(v, ord)
  WHERE cfg.new IS NOT NULL
  ORDER BY j.ord
  ON CONFLICT (consumer_name, entity) DO UPDATE
  SET version = ` + ifHigher + ` THEN excluded.version ELSE e.version END,
    message_id = ` + ifHigher + ` THEN excluded.message_id ELSE e.message_id END,
    raised_at = ` + ifHigher + ` THEN excluded.raised_at ELSE e.raised_at END
  RETURNING e.entity, e.version, e.is_time, e.message_id
)
SELECT q.entity, q.version, q.is_time,
  CASE WHEN pg_catalog.set_config('lock_timeout', q.old, true) IS NOT NULL THEN q.message_id END
FROM (SELECT raised.*, cfg.old FROM raised, cfg ORDER BY raised.entity) q`
}

// RaiseVersionsArgs returns the arguments of Names.RaiseVersionsSQL.
func RaiseVersionsArgs(consumer string, es []yekbar.StoredEntity, wait time.Duration) []any {
	rows := make([][4]any, len(es))
	for i, e := range es {
		rows[i] = [4]any{e.Name, e.Version, e.IsTime, e.MessageID}
	}
	return []any{consumer, encodeJSON(rows), strconv.FormatInt(max(1, wait.Milliseconds()), 10)}
}

// ResetDetail returns the Detail of the audit log's entry for yekbar.EntityStore.ResetEntity.
func ResetDetail(from yekbar.Entity, to *yekbar.Entity) []byte {
	detail := map[string]string{"entity": from.Name, "from": from.VersionText()}
	if to != nil {
		detail["to"] = to.VersionText()
	}
	return []byte(encodeJSON(detail))
}
