-- What a consumer keeps from one start to the next, as JSON: a part of its configuration,
-- an import, and a loss of claims. NULL accepts any worker.
-- Each ALTER waits for open transactions on its table. Set a short lock_timeout, as
-- yekbar migrate does.
ALTER TABLE {{table "consumers"}}
  ADD COLUMN IF NOT EXISTS settings text COLLATE "C";

-- The warnings of the row's writer, as a list in which each text is followed by its cure.
-- setup has the settings that running processes compare with each other, as JSON.
ALTER TABLE {{table "worker_minutes"}}
  ADD COLUMN IF NOT EXISTS warnings text COLLATE "C",
  ADD COLUMN IF NOT EXISTS setup    text COLLATE "C";

UPDATE {{table "schema_version"}} SET version = 7, migrated_at = clock_timestamp();
