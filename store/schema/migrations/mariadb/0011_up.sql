-- The watermark with which the latest pass through the claims began. Workers begin the next
-- pass when the watermark has moved on by a thirtieth of the retention. NULL lets them begin.
-- The ALTER repeats a column's default. Without that, MySQL 8.0.19 calls it invalid.
ALTER TABLE {{table "consumers"}}
  ALTER COLUMN `first_seen` SET DEFAULT (UTC_TIMESTAMP(6)),
  ADD COLUMN `pass_watermark` DATETIME(6);

UPDATE {{table "schema_version"}} SET `version` = 11, `migrated_at` = UTC_TIMESTAMP(6);
