ALTER TABLE {{table "consumers"}}
  ALTER COLUMN `first_seen` SET DEFAULT (UTC_TIMESTAMP(6)),
  DROP COLUMN `pass_watermark`;

UPDATE {{table "schema_version"}} SET `version` = 10, `migrated_at` = UTC_TIMESTAMP(6);
