-- Hashes of a message's type and origin, which tell it from another message with the same ID and
-- payload. NULL conflicts with nothing. No row is rewritten.
ALTER TABLE {{table "processed_messages"}} ADD COLUMN envelope BLOB;

UPDATE {{table "schema_version"}} SET version = 12, migrated_at = strftime('%Y-%m-%dT%H:%M:%fZ', 'now');
