ALTER TABLE "Msg-1 ""it's"""."installation" DROP COLUMN home;

UPDATE "Msg-1 ""it's"""."schema_version" SET version = 12, migrated_at = clock_timestamp();

ALTER TABLE "Msg-1 ""it's"""."processed_messages" DROP COLUMN envelope;

UPDATE "Msg-1 ""it's"""."schema_version" SET version = 11, migrated_at = clock_timestamp();

ALTER TABLE "Msg-1 ""it's"""."consumers" DROP COLUMN pass_watermark;

UPDATE "Msg-1 ""it's"""."schema_version" SET version = 10, migrated_at = clock_timestamp();

CREATE OR REPLACE FUNCTION "Msg-1 ""it's"""."claim_guard"() RETURNS void
LANGUAGE plpgsql AS $yekbar$
DECLARE
  marked boolean := current_setting('yekbar.in_transaction', true) = 'on';
BEGIN
  -- Under autocommit the claim would commit without the change. A function can't see BEGIN, but
  -- SET LOCAL lasts only after one, or within one string of statements. Resetting the session's
  -- value exposes a default of the role at once, and a plain SET in the next transaction.
  IF marked IS NOT TRUE OR set_config('yekbar.in_transaction', NULL, false) = 'on'
    OR statement_timestamp() = transaction_timestamp() AND current_query() ~* '^[[:space:]]*SET[[:space:]]'
  THEN
    RAISE no_active_sql_transaction USING MESSAGE = 'yekbar claim: the claim must commit together with your change; '
      'begin a transaction, and execute SET LOCAL yekbar.in_transaction = on in it. Never set that for a session or a role';
  END IF;
  PERFORM set_config('yekbar.in_transaction', 'on', true);
  -- A vanished caller would keep its claim locked for hours. Go's default is the same.
  IF current_setting('idle_in_transaction_session_timeout')::interval NOT BETWEEN '1 ms' AND '25 s' THEN
    PERFORM set_config('idle_in_transaction_session_timeout', '25s', true);
  END IF;
END
$yekbar$;

UPDATE "Msg-1 ""it's"""."schema_version" SET version = 9, migrated_at = clock_timestamp();

DROP FUNCTION IF EXISTS
  "Msg-1 ""it's"""."claim"(text, text, text, text, text),
  "Msg-1 ""it's"""."claim"(text, text, bytea, text, text),
  "Msg-1 ""it's"""."claim_admit"(text, text, text),
  "Msg-1 ""it's"""."claim_standstill"(text),
  "Msg-1 ""it's"""."claim_guard"(),
  "Msg-1 ""it's"""."claim_key"(text, text, text);

UPDATE "Msg-1 ""it's"""."schema_version" SET version = 8, migrated_at = clock_timestamp();

DROP FUNCTION IF EXISTS
  "Msg-1 ""it's"""."outbox_add"(text, text, text, text),
  "Msg-1 ""it's"""."outbox_add"(text, text, text, json),
  "Msg-1 ""it's"""."outbox_add"(text, text, json, text),
  "Msg-1 ""it's"""."outbox_add"(text, text, json, json),
  "Msg-1 ""it's"""."outbox_add"(text, text, json, jsonb),
  "Msg-1 ""it's"""."outbox_add"(text, text, jsonb, text),
  "Msg-1 ""it's"""."outbox_add"(text, text, jsonb, json),
  "Msg-1 ""it's"""."outbox_add"(text, text, jsonb, jsonb),
  "Msg-1 ""it's"""."outbox_add_bytes"(text, text, bytea, text),
  "Msg-1 ""it's"""."outbox_add_bytes"(text, text, bytea, json);

UPDATE "Msg-1 ""it's"""."schema_version" SET version = 7, migrated_at = clock_timestamp();

ALTER TABLE "Msg-1 ""it's"""."worker_minutes" DROP COLUMN warnings, DROP COLUMN setup;

ALTER TABLE "Msg-1 ""it's"""."consumers" DROP COLUMN settings;

UPDATE "Msg-1 ""it's"""."schema_version" SET version = 6, migrated_at = clock_timestamp();

DROP TABLE "Msg-1 ""it's"""."effect_rates";

DROP TABLE "Msg-1 ""it's"""."entity_versions";

DROP FUNCTION IF EXISTS "Msg-1 ""it's"""."outbox_nudge"(), "Msg-1 ""it's"""."outbox_add"(text, text, text, jsonb),
  "Msg-1 ""it's"""."outbox_add_bytes"(text, text, bytea, jsonb), "Msg-1 ""it's"""."outbox_text"(text);

UPDATE "Msg-1 ""it's"""."schema_version" SET version = 5, migrated_at = clock_timestamp();

DROP TABLE "Msg-1 ""it's"""."message_links";

DROP TABLE "Msg-1 ""it's"""."worker_minutes";

DROP INDEX IF EXISTS "Msg-1 ""it's"""."held_messages_dead";

DROP INDEX IF EXISTS "Msg-1 ""it's"""."audit_log_message";

DROP INDEX IF EXISTS "Msg-1 ""it's"""."audit_log_action";

DROP INDEX IF EXISTS "Msg-1 ""it's"""."audit_log_batch";

DROP INDEX IF EXISTS "Msg-1 ""it's"""."audit_log_batches";

ALTER TABLE "Msg-1 ""it's"""."audit_log" DROP COLUMN batch, DROP COLUMN batch_end, DROP COLUMN errors, DROP COLUMN attempts, DROP COLUMN held_at, DROP COLUMN held_as;

UPDATE "Msg-1 ""it's"""."schema_version" SET version = 4, migrated_at = clock_timestamp();

DROP TABLE "Msg-1 ""it's"""."effect_calls";

UPDATE "Msg-1 ""it's"""."schema_version" SET version = 3, migrated_at = clock_timestamp();

DROP TABLE "Msg-1 ""it's"""."outbox_relays";

DROP TABLE "Msg-1 ""it's"""."outbox_lanes";

DROP TABLE "Msg-1 ""it's"""."outbox_keys";

DROP TABLE "Msg-1 ""it's"""."outbox_messages";

DROP TABLE "Msg-1 ""it's"""."installation";

UPDATE "Msg-1 ""it's"""."schema_version" SET version = 2, migrated_at = clock_timestamp();

DROP TABLE "Msg-1 ""it's"""."queue_messages";

UPDATE "Msg-1 ""it's"""."schema_version" SET version = 1, migrated_at = clock_timestamp();

DROP TABLE "Msg-1 ""it's"""."audit_log";

DROP TABLE "Msg-1 ""it's"""."positions";

DROP TABLE "Msg-1 ""it's"""."consumers";

DROP TABLE "Msg-1 ""it's"""."attempts";

DROP TABLE "Msg-1 ""it's"""."held_messages";

DROP TABLE "Msg-1 ""it's"""."results";

DROP TABLE "Msg-1 ""it's"""."processed_messages";

DROP TABLE "Msg-1 ""it's"""."schema_version";

-- The schema goes when Yekbar created it and nothing else lives in it.
DO $yekbar$
BEGIN
  IF EXISTS (SELECT FROM pg_catalog.pg_namespace n WHERE n.nspname = 'Msg-1 "it''s"'
      AND pg_catalog.obj_description(n.oid, 'pg_namespace') = 'created by Yekbar'
      AND NOT EXISTS (SELECT FROM pg_catalog.pg_depend d
        WHERE d.refclassid = 'pg_catalog.pg_namespace'::pg_catalog.regclass AND d.refobjid = n.oid)) THEN
    DROP SCHEMA "Msg-1 ""it's""";
  END IF;
END
$yekbar$;
