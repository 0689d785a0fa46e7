-- What a consumer keeps from one start to the next, as JSON: a part of its configuration,
-- an import, and a loss of claims. NULL accepts any worker.
-- The ALTER repeats a column's default. Without that, MySQL 8.0.19 calls it invalid.
ALTER TABLE {{table "consumers"}}
  ALTER COLUMN `first_seen` SET DEFAULT (UTC_TIMESTAMP(6)),
  ADD COLUMN `settings` LONGTEXT;

-- The warnings of the row's writer, as a list in which each text is followed by its cure.
-- setup has the settings that running processes compare with each other, as JSON.
ALTER TABLE {{table "worker_minutes"}}
  ADD COLUMN `warnings` LONGTEXT,
  ADD COLUMN `setup`    LONGTEXT;

UPDATE {{table "schema_version"}} SET `version` = 7, `migrated_at` = UTC_TIMESTAMP(6);
