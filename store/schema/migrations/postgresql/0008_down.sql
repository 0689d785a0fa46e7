DROP FUNCTION IF EXISTS
  {{table "outbox_add"}}(text, text, text, text),
  {{table "outbox_add"}}(text, text, text, json),
  {{table "outbox_add"}}(text, text, json, text),
  {{table "outbox_add"}}(text, text, json, json),
  {{table "outbox_add"}}(text, text, json, jsonb),
  {{table "outbox_add"}}(text, text, jsonb, text),
  {{table "outbox_add"}}(text, text, jsonb, json),
  {{table "outbox_add"}}(text, text, jsonb, jsonb),
  {{table "outbox_add_bytes"}}(text, text, bytea, text),
  {{table "outbox_add_bytes"}}(text, text, bytea, json);

UPDATE {{table "schema_version"}} SET version = 7, migrated_at = clock_timestamp();
