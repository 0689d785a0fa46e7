-- Where the row was written: the OIDs of this table and of its TOAST table, the row's xmin, and
-- its id. If they no longer fit, the row was loaded from a dump, and effects and relays pause.
-- The ALTER waits for open transactions on its table. Set a lock_timeout, as yekbar migrate does.
ALTER TABLE {{table "installation"}}
  ADD COLUMN IF NOT EXISTS home text COLLATE "C";

-- The first UPDATE gives the row the xmin that it also has after the second. In one block,
-- no tool can put a savepoint or a COMMIT between them.
DO $yekbar$
BEGIN
  UPDATE {{table "installation"}} SET home = NULL;
  UPDATE {{table "installation"}} i
  SET home = pg_catalog.concat_ws(' ', c.oid, c.reltoastrelid, i.xmin, i.id)
  FROM pg_catalog.pg_class c
  WHERE c.oid = i.tableoid;
END
$yekbar$;

UPDATE {{table "schema_version"}} SET version = 13, migrated_at = clock_timestamp();
