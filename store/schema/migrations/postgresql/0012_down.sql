ALTER TABLE {{table "processed_messages"}} DROP COLUMN envelope;

UPDATE {{table "schema_version"}} SET version = 11, migrated_at = clock_timestamp();
