package entitysql

import (
	"encoding/hex"
	"strconv"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage/sqlvalue"
	"github.com/yekbar-go/yekbar/store/schema"
)

// RaiseVersionsSQL returns PostgreSQL's statement for storage.Session.RaiseVersions.
// It takes RaiseVersionsArgs. Its columns are entity, version, is_time, and message_id.
func RaiseVersionsSQL(n schema.Names) string {
	const ifHigher = "CASE WHEN excluded.is_time = e.is_time AND excluded.version > e.version"
	// lock_timeout limits each wait alone. So each entity gets only the time that is left.
	const timeLeft = `GREATEST(1, $3::pg_catalog.text::pg_catalog.int8 -
      1000 * pg_catalog.date_part('epoch', pg_catalog.clock_timestamp() - cfg.began))::pg_catalog.int8::pg_catalog.text`
	// The wait for a row starts again with each transaction that gets it first. The wait for an
	// advisory lock doesn't, so transactions queue there. The server has room for only a few
	// such locks. A second call takes none: their holders may wait for the rows of the first.
	const queue = `CASE
    WHEN pg_catalog.set_config('lock_timeout', ` + timeLeft + `, true) IS NULL THEN NULL
    WHEN cfg.again OR j.ord > 16 THEN j.v->>0
    WHEN pg_catalog.pg_advisory_xact_lock(pg_catalog.hashtextextended(cfg.prefix || (j.v->>0), 0)) IS NULL THEN NULL
    ELSE j.v->>0 END`
	table := n.Table(schema.PostgreSQL, schema.EntityVersions)
	// The INSERT sets lock_timeout before the first lock. The outermost SELECT puts it back after
	// the last one, because ORDER BY needs all rows. A WHERE in place of the CASEs would
	// not return a row that stays as it is.
	return `WITH cfg AS MATERIALIZED (
  SELECT pg_catalog.current_setting('lock_timeout') AS old,
    pg_catalog.clock_timestamp() AS began,
    '` + hex.EncodeToString([]byte(table)) + ` ' || $1::pg_catalog.text || ' ' AS prefix,
    pg_catalog.current_setting('yekbar.raised', true) = 'on' AS again,
    pg_catalog.set_config('yekbar.raised', 'on', true)
), raised AS (
  INSERT INTO ` + table + ` AS e (consumer_name, entity, version, is_time, message_id, raised_at)
  SELECT $1::pg_catalog.text, ` + queue + `,
    (j.v->>1)::pg_catalog.int8, (j.v->>2)::pg_catalog.bool, j.v->>3, pg_catalog.clock_timestamp()
  FROM cfg, pg_catalog.json_array_elements($2::pg_catalog.text::pg_catalog.json) WITH ORDINALITY AS j(v, ord)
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

// RaiseVersionsArgs returns the arguments of RaiseVersionsSQL.
func RaiseVersionsArgs(consumer string, es []yekbar.StoredEntity, wait time.Duration) []any {
	rows := make([][4]any, len(es))
	for i, e := range es {
		rows[i] = [4]any{e.Name, e.Version, e.IsTime, e.MessageID}
	}
	return []any{consumer, sqlvalue.EncodeJSON(rows), strconv.FormatInt(max(1, wait.Milliseconds()), 10)}
}

// ResetDetail returns the Detail of the audit log's entry for storage.Backend.ResetEntity.
func ResetDetail(from yekbar.Entity, to *yekbar.Entity) []byte {
	detail := map[string]string{"entity": from.Name, "from": from.VersionText()}
	if to != nil {
		detail["to"] = to.VersionText()
	}
	return []byte(sqlvalue.EncodeJSON(detail))
}
