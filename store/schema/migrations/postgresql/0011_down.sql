ALTER TABLE {{table "consumers"}} DROP COLUMN pass_watermark;

UPDATE {{table "schema_version"}} SET version = 10, migrated_at = clock_timestamp();
