UPDATE {{table "schema_version"}} SET version = 8, migrated_at = strftime('%Y-%m-%dT%H:%M:%fZ', 'now');
