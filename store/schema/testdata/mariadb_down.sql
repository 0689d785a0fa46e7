UPDATE `Shop1_schema_version` SET `version` = 12, `migrated_at` = UTC_TIMESTAMP(6);

ALTER TABLE `Shop1_processed_messages`
  ALTER COLUMN `processed_at` SET DEFAULT (UTC_TIMESTAMP(6)),
  DROP COLUMN `envelope`;

UPDATE `Shop1_schema_version` SET `version` = 11, `migrated_at` = UTC_TIMESTAMP(6);

ALTER TABLE `Shop1_consumers`
  ALTER COLUMN `first_seen` SET DEFAULT (UTC_TIMESTAMP(6)),
  DROP COLUMN `pass_watermark`;

UPDATE `Shop1_schema_version` SET `version` = 10, `migrated_at` = UTC_TIMESTAMP(6);

UPDATE `Shop1_schema_version` SET `version` = 9, `migrated_at` = UTC_TIMESTAMP(6);

UPDATE `Shop1_schema_version` SET `version` = 8, `migrated_at` = UTC_TIMESTAMP(6);

UPDATE `Shop1_schema_version` SET `version` = 7, `migrated_at` = UTC_TIMESTAMP(6);

ALTER TABLE `Shop1_worker_minutes` DROP COLUMN `warnings`, DROP COLUMN `setup`;

ALTER TABLE `Shop1_consumers`
  ALTER COLUMN `first_seen` SET DEFAULT (UTC_TIMESTAMP(6)),
  DROP COLUMN `settings`;

UPDATE `Shop1_schema_version` SET `version` = 6, `migrated_at` = UTC_TIMESTAMP(6);

DROP TABLE `Shop1_effect_rates`;

DROP TABLE `Shop1_entity_versions`;

UPDATE `Shop1_schema_version` SET `version` = 5, `migrated_at` = UTC_TIMESTAMP(6);

DROP TABLE `Shop1_message_links`;

DROP TABLE `Shop1_worker_minutes`;

ALTER TABLE `Shop1_held_messages`
  ALTER COLUMN `held_at` SET DEFAULT (UTC_TIMESTAMP(6)),
  DROP INDEX `dead`;

ALTER TABLE `Shop1_audit_log`
  ALTER COLUMN `acted_at` SET DEFAULT (UTC_TIMESTAMP(6)),
  DROP INDEX `message`, DROP INDEX `action`, DROP INDEX `batch`, DROP INDEX `batches`;

ALTER TABLE `Shop1_audit_log`
  ALTER COLUMN `acted_at` SET DEFAULT (UTC_TIMESTAMP(6)),
  DROP COLUMN `batch`, DROP COLUMN `batch_end`, DROP COLUMN `errors`, DROP COLUMN `attempts`, DROP COLUMN `held_at`, DROP COLUMN `held_as`;

UPDATE `Shop1_schema_version` SET `version` = 4, `migrated_at` = UTC_TIMESTAMP(6);

DROP TABLE `Shop1_effect_calls`;

UPDATE `Shop1_schema_version` SET `version` = 3, `migrated_at` = UTC_TIMESTAMP(6);

DROP TABLE `Shop1_outbox_locks`;

DROP TABLE `Shop1_outbox_relays`;

DROP TABLE `Shop1_outbox_lanes`;

DROP TABLE `Shop1_outbox_keys`;

DROP TABLE `Shop1_outbox_messages`;

DROP TABLE `Shop1_installation`;

UPDATE `Shop1_schema_version` SET `version` = 2, `migrated_at` = UTC_TIMESTAMP(6);

DROP TABLE `Shop1_queue_messages`;

UPDATE `Shop1_schema_version` SET `version` = 1, `migrated_at` = UTC_TIMESTAMP(6);

DROP TABLE `Shop1_audit_log`;

DROP TABLE `Shop1_positions`;

DROP TABLE `Shop1_consumers`;

DROP TABLE `Shop1_attempts`;

DROP TABLE `Shop1_held_messages`;

DROP TABLE `Shop1_results`;

DROP TABLE `Shop1_processed_messages`;

DROP TABLE `Shop1_schema_version`;
