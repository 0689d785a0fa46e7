-- Version 13 changes only PostgreSQL.
UPDATE {{table "schema_version"}} SET `version` = 13, `migrated_at` = UTC_TIMESTAMP(6);
