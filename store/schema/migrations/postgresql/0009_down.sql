DROP FUNCTION IF EXISTS
  {{table "claim"}}(text, text, text, text, text),
  {{table "claim"}}(text, text, bytea, text, text),
  {{table "claim_admit"}}(text, text, text),
  {{table "claim_standstill"}}(text),
  {{table "claim_guard"}}(),
  {{table "claim_key"}}(text, text, text);

UPDATE {{table "schema_version"}} SET version = 8, migrated_at = clock_timestamp();
