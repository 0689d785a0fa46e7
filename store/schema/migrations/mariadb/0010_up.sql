-- Version 10 changes only PostgreSQL.
UPDATE {{table "schema_version"}} SET `version` = 10, `migrated_at` = UTC_TIMESTAMP(6);
