UPDATE {{table "schema_version"}} SET `version` = 8, `migrated_at` = UTC_TIMESTAMP(6);
