-- Hashes of a message's type and origin, which tell it from another message with the same ID and
-- payload. NULL conflicts with nothing. No row is rewritten.
-- The ALTER repeats a column's default. Without that, MySQL 8.0.19 calls it invalid.
ALTER TABLE {{table "processed_messages"}}
  ALTER COLUMN `processed_at` SET DEFAULT (UTC_TIMESTAMP(6)),
  ADD COLUMN `envelope` VARBINARY(255);

UPDATE {{table "schema_version"}} SET `version` = 12, `migrated_at` = UTC_TIMESTAMP(6);
