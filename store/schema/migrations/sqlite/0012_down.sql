ALTER TABLE {{table "processed_messages"}} DROP COLUMN envelope;

UPDATE {{table "schema_version"}} SET version = 11, migrated_at = strftime('%Y-%m-%dT%H:%M:%fZ', 'now');
