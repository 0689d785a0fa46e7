-- What a consumer keeps from one start to the next, as JSON: a part of its configuration,
-- an import, and a loss of claims. NULL accepts any worker.
ALTER TABLE {{table "consumers"}} ADD COLUMN settings TEXT;

-- The warnings of the row's writer, as a list in which each text is followed by its cure.
-- setup has the settings that running processes compare with each other, as JSON.
ALTER TABLE {{table "worker_minutes"}} ADD COLUMN warnings TEXT;

ALTER TABLE {{table "worker_minutes"}} ADD COLUMN setup TEXT;

UPDATE {{table "schema_version"}} SET version = 7, migrated_at = strftime('%Y-%m-%dT%H:%M:%fZ', 'now');
