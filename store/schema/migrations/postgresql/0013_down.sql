ALTER TABLE {{table "installation"}} DROP COLUMN home;

UPDATE {{table "schema_version"}} SET version = 12, migrated_at = clock_timestamp();
