UPDATE "main"."Shop1_schema_version" SET version = 12, migrated_at = strftime('%Y-%m-%dT%H:%M:%fZ', 'now');

ALTER TABLE "main"."Shop1_processed_messages" DROP COLUMN envelope;

UPDATE "main"."Shop1_schema_version" SET version = 11, migrated_at = strftime('%Y-%m-%dT%H:%M:%fZ', 'now');

ALTER TABLE "main"."Shop1_consumers" DROP COLUMN pass_watermark;

UPDATE "main"."Shop1_schema_version" SET version = 10, migrated_at = strftime('%Y-%m-%dT%H:%M:%fZ', 'now');

UPDATE "main"."Shop1_schema_version" SET version = 9, migrated_at = strftime('%Y-%m-%dT%H:%M:%fZ', 'now');

UPDATE "main"."Shop1_schema_version" SET version = 8, migrated_at = strftime('%Y-%m-%dT%H:%M:%fZ', 'now');

UPDATE "main"."Shop1_schema_version" SET version = 7, migrated_at = strftime('%Y-%m-%dT%H:%M:%fZ', 'now');

ALTER TABLE "main"."Shop1_worker_minutes" DROP COLUMN warnings;

ALTER TABLE "main"."Shop1_worker_minutes" DROP COLUMN setup;

ALTER TABLE "main"."Shop1_consumers" DROP COLUMN settings;

UPDATE "main"."Shop1_schema_version" SET version = 6, migrated_at = strftime('%Y-%m-%dT%H:%M:%fZ', 'now');

DROP TABLE "main"."Shop1_effect_rates";

DROP TABLE "main"."Shop1_entity_versions";

-- The views of yekbar outbox install. A trigger whose table is gone would fail ALTER TABLE.
DROP VIEW IF EXISTS "main"."Shop1_outbox_add";

DROP VIEW IF EXISTS "main"."Shop1_outbox_checked";

UPDATE "main"."Shop1_schema_version" SET version = 5, migrated_at = strftime('%Y-%m-%dT%H:%M:%fZ', 'now');

DROP TABLE "main"."Shop1_message_links";

DROP TABLE "main"."Shop1_worker_minutes";

DROP INDEX IF EXISTS "main"."Shop1_held_messages_dead";

DROP INDEX IF EXISTS "main"."Shop1_audit_log_message";

DROP INDEX IF EXISTS "main"."Shop1_audit_log_action";

DROP INDEX IF EXISTS "main"."Shop1_audit_log_batch";

DROP INDEX IF EXISTS "main"."Shop1_audit_log_batches";

ALTER TABLE "main"."Shop1_audit_log" DROP COLUMN batch;

ALTER TABLE "main"."Shop1_audit_log" DROP COLUMN batch_end;

ALTER TABLE "main"."Shop1_audit_log" DROP COLUMN errors;

ALTER TABLE "main"."Shop1_audit_log" DROP COLUMN attempts;

ALTER TABLE "main"."Shop1_audit_log" DROP COLUMN held_at;

ALTER TABLE "main"."Shop1_audit_log" DROP COLUMN held_as;

UPDATE "main"."Shop1_schema_version" SET version = 4, migrated_at = strftime('%Y-%m-%dT%H:%M:%fZ', 'now');

DROP TABLE "main"."Shop1_effect_calls";

UPDATE "main"."Shop1_schema_version" SET version = 3, migrated_at = strftime('%Y-%m-%dT%H:%M:%fZ', 'now');

DROP TABLE "main"."Shop1_outbox_relays";

DROP TABLE "main"."Shop1_outbox_lanes";

DROP TABLE "main"."Shop1_outbox_keys";

DROP TABLE "main"."Shop1_outbox_messages";

DROP TABLE "main"."Shop1_installation";

UPDATE "main"."Shop1_schema_version" SET version = 2, migrated_at = strftime('%Y-%m-%dT%H:%M:%fZ', 'now');

DROP TABLE "main"."Shop1_queue_messages";

UPDATE "main"."Shop1_schema_version" SET version = 1, migrated_at = strftime('%Y-%m-%dT%H:%M:%fZ', 'now');

DROP TABLE "main"."Shop1_audit_log";

DROP TABLE "main"."Shop1_positions";

DROP TABLE "main"."Shop1_consumers";

DROP TABLE "main"."Shop1_attempts";

DROP TABLE "main"."Shop1_held_messages";

DROP TABLE "main"."Shop1_results";

DROP TABLE "main"."Shop1_processed_messages";

DROP TABLE "main"."Shop1_schema_version";
