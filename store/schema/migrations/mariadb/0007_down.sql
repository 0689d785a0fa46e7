ALTER TABLE {{table "worker_minutes"}} DROP COLUMN `warnings`, DROP COLUMN `setup`;

ALTER TABLE {{table "consumers"}}
  ALTER COLUMN `first_seen` SET DEFAULT (UTC_TIMESTAMP(6)),
  DROP COLUMN `settings`;

UPDATE {{table "schema_version"}} SET `version` = 6, `migrated_at` = UTC_TIMESTAMP(6);
