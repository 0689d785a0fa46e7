UPDATE {{table "schema_version"}} SET `version` = 7, `migrated_at` = UTC_TIMESTAMP(6);
