-- Version 13 changes only PostgreSQL.
UPDATE {{table "schema_version"}} SET version = 13, migrated_at = strftime('%Y-%m-%dT%H:%M:%fZ', 'now');
