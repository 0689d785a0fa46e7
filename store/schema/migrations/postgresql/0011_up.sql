-- The watermark with which the latest pass through the claims began. Workers begin the next
-- pass when the watermark has moved on by a thirtieth of the retention. NULL lets them begin.
-- The ALTER waits for open transactions on its table. Set a short lock_timeout, as
-- yekbar migrate does.
ALTER TABLE {{table "consumers"}}
  ADD COLUMN IF NOT EXISTS pass_watermark timestamptz;

UPDATE {{table "schema_version"}} SET version = 11, migrated_at = clock_timestamp();
