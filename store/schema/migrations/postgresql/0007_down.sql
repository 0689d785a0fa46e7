ALTER TABLE {{table "worker_minutes"}} DROP COLUMN warnings, DROP COLUMN setup;

ALTER TABLE {{table "consumers"}} DROP COLUMN settings;

UPDATE {{table "schema_version"}} SET version = 6, migrated_at = clock_timestamp();
