-- The watermark with which the latest pass through the claims began. Workers begin the next
-- pass when the watermark has moved on by a thirtieth of the retention. NULL lets them begin.
ALTER TABLE {{table "consumers"}} ADD COLUMN pass_watermark TEXT;

UPDATE {{table "schema_version"}} SET version = 11, migrated_at = strftime('%Y-%m-%dT%H:%M:%fZ', 'now');
