UPDATE {{table "schema_version"}} SET `version` = 9, `migrated_at` = UTC_TIMESTAMP(6);
