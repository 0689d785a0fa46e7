ALTER TABLE {{table "processed_messages"}}
  ALTER COLUMN `processed_at` SET DEFAULT (UTC_TIMESTAMP(6)),
  DROP COLUMN `envelope`;

UPDATE {{table "schema_version"}} SET `version` = 11, `migrated_at` = UTC_TIMESTAMP(6);
