UPDATE {{table "schema_version"}} SET version = 12, migrated_at = strftime('%Y-%m-%dT%H:%M:%fZ', 'now');
