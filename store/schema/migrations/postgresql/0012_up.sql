-- Hashes of a message's type and origin, which tell it from another message with the same ID and
-- payload. NULL conflicts with nothing. No row is rewritten.
-- The ALTER waits for open transactions on its table. Set a lock_timeout, as yekbar migrate does.
ALTER TABLE {{table "processed_messages"}}
  ADD COLUMN IF NOT EXISTS envelope bytea;

UPDATE {{table "schema_version"}} SET version = 12, migrated_at = clock_timestamp();
