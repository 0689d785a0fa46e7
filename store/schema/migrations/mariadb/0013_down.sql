UPDATE {{table "schema_version"}} SET `version` = 12, `migrated_at` = UTC_TIMESTAMP(6);
