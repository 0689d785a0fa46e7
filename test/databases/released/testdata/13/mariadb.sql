-- The version of these tables, and the oldest release's that can use them.
CREATE TABLE `yekbar_schema_version` (
  `only_row`       TINYINT     NOT NULL DEFAULT 1 PRIMARY KEY CHECK (`only_row` = 1),
  `version`        INT         NOT NULL,
  `min_compatible` INT         NOT NULL,
  `migrated_at`    DATETIME(6) NOT NULL DEFAULT (UTC_TIMESTAMP(6))
) ENGINE=InnoDB ROW_FORMAT=DYNAMIC DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin;

-- One row a message and consumer: the claim. VARBINARY compares byte for byte;
-- a secondary unique key would block neighbours, hence the primary key. It has
-- no other key, which each claim would have to write: who prunes walks the
-- primary key.
CREATE TABLE `yekbar_processed_messages` (
  `consumer_name` VARBINARY(255) NOT NULL,
  `message_id`    VARBINARY(512) NOT NULL,
  `state`         VARCHAR(16)    NOT NULL CHECK (`state` IN ('applied', 'parked', 'dead')),
  `fingerprint`   VARBINARY(255),
  `processed_at`  DATETIME(6)    NOT NULL DEFAULT (UTC_TIMESTAMP(6)),
  PRIMARY KEY (`consumer_name`, `message_id`)
) ENGINE=InnoDB ROW_FORMAT=DYNAMIC DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin;

-- What handlers returned, for repeats.
CREATE TABLE `yekbar_results` (
  `consumer_name` VARBINARY(255) NOT NULL,
  `message_id`    VARBINARY(512) NOT NULL,
  `result`        LONGBLOB       NOT NULL,
  PRIMARY KEY (`consumer_name`, `message_id`)
) ENGINE=InnoDB ROW_FORMAT=DYNAMIC DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin;

-- Messages taken over from the broker, whole. Text that no text column can
-- hold stands as base64:…; headers are a JSON array of [name, value], errors
-- one of strings, newest last. event_time is the producer's, as RFC 3339.
-- position is the order of taking over. owner is a token of who last leased a
-- parked message until due_at. key_hash stands for the ordering key, of any
-- length, in the index: the first 16 bytes of its SHA-256.
CREATE TABLE `yekbar_held_messages` (
  `position`      BIGINT         NOT NULL AUTO_INCREMENT,
  `consumer_name` VARBINARY(255) NOT NULL,
  `message_id`    VARBINARY(512) NOT NULL,
  `state`         VARCHAR(16)    NOT NULL CHECK (`state` IN ('parked', 'dead')),
  `reason`        VARCHAR(64)    NOT NULL,
  `attempts`      INT            NOT NULL,
  `errors`        LONGTEXT       NOT NULL,
  `due_at`        DATETIME(6),
  `held_at`       DATETIME(6)    NOT NULL DEFAULT (UTC_TIMESTAMP(6)),
  `owner`         VARCHAR(255),
  `topic`         LONGTEXT       NOT NULL,
  `ordering_key`  LONGTEXT       NOT NULL,
  `ordered`       TINYINT        NOT NULL DEFAULT 0 CHECK (`ordered` IN (0, 1)),
  `key_hash`      VARBINARY(16),
  `event_id`      LONGTEXT       NOT NULL,
  `event_source`  LONGTEXT       NOT NULL,
  `event_type`    LONGTEXT       NOT NULL,
  `event_subject` LONGTEXT       NOT NULL,
  `event_time`    VARCHAR(64),
  `headers`       LONGTEXT       NOT NULL,
  `payload`       LONGBLOB,
  `raw`           LONGBLOB,
  `fingerprint`   VARBINARY(255),
  PRIMARY KEY (`consumer_name`, `message_id`),
  UNIQUE KEY `position` (`position`),
  KEY `due` (`consumer_name`, `state`, `due_at`),
  KEY `order` (`consumer_name`, `ordered`, `key_hash`, `position`),
  CHECK (`state` <> 'parked' OR `due_at` IS NOT NULL),
  CHECK (`ordered` = 0 OR `key_hash` IS NOT NULL)
) ENGINE=InnoDB ROW_FORMAT=DYNAMIC DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin;

-- Messages that failed, or whose handling began and had no end; start_until is
-- up to when a start may still end. errors is as in held_messages.
CREATE TABLE `yekbar_attempts` (
  `consumer_name` VARBINARY(255) NOT NULL,
  `message_id`    VARBINARY(512) NOT NULL,
  `failed`        INT            NOT NULL DEFAULT 0,
  `crashed`       INT            NOT NULL DEFAULT 0,
  `errors`        LONGTEXT       NOT NULL DEFAULT ('[]'),
  `started_at`    DATETIME(6),
  `start_until`   DATETIME(6),
  `changed_at`    DATETIME(6)    NOT NULL DEFAULT (UTC_TIMESTAMP(6)),
  PRIMARY KEY (`consumer_name`, `message_id`)
) ENGINE=InnoDB ROW_FORMAT=DYNAMIC DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin;

-- The consumers, and the names they had (renamed_to). watermark is up to when
-- claims may be gone; published_watermark comes of age a minute after
-- published_at, then it is prunable_watermark: claims before that are deleted.
-- prune_after is the message_id up to which the walk through the claims has come.
CREATE TABLE `yekbar_consumers` (
  `consumer_name`       VARBINARY(255) NOT NULL PRIMARY KEY,
  `subscription`        LONGTEXT,
  `first_seen`          DATETIME(6)    NOT NULL DEFAULT (UTC_TIMESTAMP(6)),
  `renamed_to`          VARBINARY(255),
  `watermark`           DATETIME(6),
  `watermark_called_at` DATETIME(6),
  `published_watermark` DATETIME(6),
  `published_at`        DATETIME(6),
  `prunable_watermark`  DATETIME(6),
  `prune_after`         VARBINARY(512),
  `paused`              TINYINT        NOT NULL DEFAULT 0 CHECK (`paused` IN (0, 1)),
  `paused_by`           LONGTEXT,
  `paused_reason`       LONGTEXT,
  `paused_at`           DATETIME(6)
) ENGINE=InnoDB ROW_FORMAT=DYNAMIC DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin;

-- How far each consumer has acknowledged, by the broker's partitions.
CREATE TABLE `yekbar_positions` (
  `consumer_name`  VARBINARY(255) NOT NULL,
  `partition_name` VARBINARY(512) NOT NULL,
  `position`       LONGTEXT       NOT NULL,
  `saved_at`       DATETIME(6)    NOT NULL DEFAULT (UTC_TIMESTAMP(6)),
  PRIMARY KEY (`consumer_name`, `partition_name`)
) ENGINE=InnoDB ROW_FORMAT=DYNAMIC DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin;

-- What people did. Text is as in held_messages.
CREATE TABLE `yekbar_audit_log` (
  `id`            BIGINT         NOT NULL AUTO_INCREMENT PRIMARY KEY,
  `acted_at`      DATETIME(6)    NOT NULL DEFAULT (UTC_TIMESTAMP(6)),
  `actor`         LONGTEXT       NOT NULL,
  `reason`        LONGTEXT       NOT NULL,
  `action`        VARCHAR(64)    NOT NULL,
  `consumer_name` VARBINARY(255) NOT NULL,
  `message_id`    VARBINARY(512) NOT NULL,
  `detail`        LONGBLOB,
  KEY `consumer` (`consumer_name`, `id`)
) ENGINE=InnoDB ROW_FORMAT=DYNAMIC DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin;

INSERT INTO `yekbar_schema_version` (`version`, `min_compatible`) VALUES (1, 1);

-- Messages for the queues of the package sqlbroker. Text, headers and key_hash
-- are as in held_messages. A message may be delivered when due_at is past; until
-- then lease, a token, says who has it, and deliveries counts how often it was
-- leased. What was acknowledged is deleted, or kept for a while, with
-- acknowledged_at. No key has a column that leasing changes. pending also finds
-- what is kept, by when it was acknowledged.
CREATE TABLE `yekbar_queue_messages` (
  `position`        BIGINT         NOT NULL AUTO_INCREMENT PRIMARY KEY,
  `queue`           VARBINARY(255) NOT NULL,
  `ordering_key`    LONGTEXT       NOT NULL,
  `key_hash`        VARBINARY(16),
  `event_id`        LONGTEXT       NOT NULL,
  `event_source`    LONGTEXT       NOT NULL,
  `event_type`      LONGTEXT       NOT NULL,
  `event_subject`   LONGTEXT       NOT NULL,
  `event_time`      VARCHAR(64),
  `headers`         LONGTEXT       NOT NULL,
  `payload`         LONGBLOB       NOT NULL,
  `enqueued_at`     DATETIME(6)    NOT NULL DEFAULT (UTC_TIMESTAMP(6)),
  `due_at`          DATETIME(6)    NOT NULL DEFAULT (UTC_TIMESTAMP(6)),
  `deliveries`      INT            NOT NULL DEFAULT 0,
  `lease`           VARBINARY(64),
  `acknowledged_at` DATETIME(6),
  KEY `pending` (`queue`, `acknowledged_at`, `position`),
  KEY `order` (`queue`, `key_hash`, `acknowledged_at`, `position`)
) ENGINE=InnoDB ROW_FORMAT=DYNAMIC DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin;

UPDATE `yekbar_schema_version` SET `version` = 2, `migrated_at` = UTC_TIMESTAMP(6);

-- A random ID of these tables: messages that handlers add derive theirs from it.
CREATE TABLE `yekbar_installation` (
  `only_row` TINYINT      NOT NULL DEFAULT 1 PRIMARY KEY CHECK (`only_row` = 1),
  `id`       VARCHAR(64)  NOT NULL
) ENGINE=InnoDB ROW_FORMAT=DYNAMIC DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin;

INSERT INTO `yekbar_installation` (`id`) VALUES (LOWER(HEX(RANDOM_BYTES(16))));

-- Messages to send. Text, headers, errors and key_hash are as in held_messages.
-- A row's state says what becomes of it: waiting ones are sent, in the order of
-- their positions, but for those whose key is in outbox_keys: there they wait
-- for a held one, which failed. Scheduled ones wait for due_at. What was sent is
-- deleted, or kept for a while with sent_at. lane is a hash of the key: a relay
-- sends the lanes that it leases.
CREATE TABLE `yekbar_outbox_messages` (
  `position`      BIGINT         NOT NULL AUTO_INCREMENT PRIMARY KEY,
  `lane`          SMALLINT       NOT NULL,
  `state`         VARCHAR(16)    NOT NULL,
  `key_hash`      VARBINARY(16),
  `attempts`      INT            NOT NULL DEFAULT 0,
  `errors`        LONGTEXT       NOT NULL DEFAULT ('[]'),
  `due_at`        DATETIME(6),
  `added_at`      DATETIME(6)    NOT NULL DEFAULT (UTC_TIMESTAMP(6)),
  `sent_at`       DATETIME(6),
  `topic`         LONGTEXT       NOT NULL,
  `ordering_key`  LONGTEXT       NOT NULL,
  `event_id`      LONGTEXT       NOT NULL,
  `event_source`  LONGTEXT       NOT NULL,
  `event_type`    LONGTEXT       NOT NULL,
  `event_subject` LONGTEXT       NOT NULL,
  `event_time`    VARCHAR(64),
  `headers`       LONGTEXT       NOT NULL,
  `payload`       LONGBLOB,
  KEY `waiting` (`state`, `position`),
  KEY `held` (`key_hash`, `state`, `position`),
  KEY `scheduled` (`state`, `due_at`),
  KEY `sent` (`sent_at`)
) ENGINE=InnoDB ROW_FORMAT=DYNAMIC DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin;

-- The ordering keys that wait, until due_at (NULL: for a person). Their rows up
-- to the position allowed may be sent. released: the row there is gone, and the
-- others go on; dead: but none behind a dead one.
CREATE TABLE `yekbar_outbox_keys` (
  `key_hash` VARBINARY(16) NOT NULL PRIMARY KEY,
  `lane`     SMALLINT      NOT NULL,
  `due_at`   DATETIME(6),
  `allowed`  BIGINT        NOT NULL DEFAULT 0,
  `released` TINYINT       NOT NULL DEFAULT 0,
  `dead`     TINYINT       NOT NULL DEFAULT 0
) ENGINE=InnoDB ROW_FORMAT=DYNAMIC DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin;

-- Who sends what. token grows when a lane changes hands: the fencing token.
CREATE TABLE `yekbar_outbox_lanes` (
  `lane`         SMALLINT NOT NULL PRIMARY KEY,
  `token`        BIGINT   NOT NULL DEFAULT 0,
  `owner`        VARCHAR(255),
  `leased_until` DATETIME(6)
) ENGINE=InnoDB ROW_FORMAT=DYNAMIC DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin;

INSERT INTO `yekbar_outbox_lanes` (`lane`)
WITH RECURSIVE `n` (`i`) AS (SELECT 0 UNION ALL SELECT `i` + 1 FROM `n` WHERE `i` < 63) SELECT `i` FROM `n`;

-- The relays, and until when each is taken to run.
CREATE TABLE `yekbar_outbox_relays` (
  `relay`      VARBINARY(255) NOT NULL PRIMARY KEY,
  `seen_until` DATETIME(6)    NOT NULL
) ENGINE=InnoDB ROW_FORMAT=DYNAMIC DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin;

-- What transactions lock that wait for each other before they add to a key: the
-- row of its hash.
CREATE TABLE `yekbar_outbox_locks` (
  `slot` SMALLINT NOT NULL PRIMARY KEY
) ENGINE=InnoDB ROW_FORMAT=DYNAMIC DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin;

INSERT INTO `yekbar_outbox_locks` (`slot`)
WITH RECURSIVE `n` (`i`) AS (SELECT 0 UNION ALL SELECT `i` + 1 FROM `n` WHERE `i` < 511) SELECT `i` FROM `n`;

UPDATE `yekbar_schema_version` SET `version` = 3, `migrated_at` = UTC_TIMESTAMP(6);

-- Calls to other systems that effects have begun. An effect is a parked message
-- (held_messages) that asks for a call. calls counts the calls that have begun, and
-- undone is how many of them, from the first on, certainly did nothing. begun_at is
-- when the first of the others began, called_at is when the last one began. answer
-- is what the destination answered, if the change that follows is not committed
-- yet. call_key replaces the idempotency key of the message.
CREATE TABLE `yekbar_effect_calls` (
  `consumer_name` VARBINARY(255) NOT NULL,
  `message_id`    VARBINARY(512) NOT NULL,
  `calls`         INT            NOT NULL DEFAULT 0,
  `undone`        INT            NOT NULL DEFAULT 0,
  `begun_at`      DATETIME(6),
  `called_at`     DATETIME(6),
  `answer`        LONGBLOB,
  `call_key`      VARCHAR(255),
  PRIMARY KEY (`consumer_name`, `message_id`)
) ENGINE=InnoDB ROW_FORMAT=DYNAMIC DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin;

UPDATE `yekbar_schema_version` SET `version` = 4, `migrated_at` = UTC_TIMESTAMP(6);

-- The history of a replay: batch names a replay of many messages. Only its first
-- entry has batch_end, the highest position that the batch may replay. errors, attempts,
-- held_at and held_as are what the held message had; held_as was its reason.
-- Each ALTER repeats a column's default. Without that, MySQL 8.0.19 calls it invalid.
ALTER TABLE `yekbar_audit_log`
  ALTER COLUMN `acted_at` SET DEFAULT (UTC_TIMESTAMP(6)),
  ADD COLUMN `batch`     VARCHAR(64),
  ADD COLUMN `batch_end` BIGINT,
  ADD COLUMN `errors`    LONGTEXT,
  ADD COLUMN `attempts`  INT,
  ADD COLUMN `held_at`   DATETIME(6),
  ADD COLUMN `held_as`   VARCHAR(64);

-- The history of one message; the discarded messages, among the many entries of replays;
-- the entries of a batch; and the first entry of each batch.
ALTER TABLE `yekbar_audit_log`
  ALTER COLUMN `acted_at` SET DEFAULT (UTC_TIMESTAMP(6)),
  ADD INDEX `message` (`consumer_name`, `message_id`, `id`),
  ADD INDEX `action`  (`consumer_name`, `action`, `id`),
  ADD INDEX `batch`   (`batch`),
  ADD INDEX `batches` (`batch_end`),
  LOCK=NONE;

-- Dead messages, in the order in which they were held.
ALTER TABLE `yekbar_held_messages`
  ALTER COLUMN `held_at` SET DEFAULT (UTC_TIMESTAMP(6)),
  ADD INDEX `dead` (`consumer_name`, `state`, `position`),
  LOCK=NONE;

-- What each worker, relay and HTTP handler did in one minute. The writer repeats
-- its row with the minute's totals; seen_at is up to when they count. width is 1, or
-- 10 in a row for ten minutes. state_at is when the state began. lag_ms is the last
-- lag, or NULL if that is unknown. Text is as in held_messages.
CREATE TABLE `yekbar_worker_minutes` (
  `width`         SMALLINT       NOT NULL,
  `minute`        DATETIME(6)    NOT NULL,
  `consumer_name` VARBINARY(255) NOT NULL,
  `worker`        VARBINARY(255) NOT NULL,
  `kind`          VARCHAR(16)    NOT NULL,
  `release_name`  LONGTEXT       NOT NULL,
  `host`          LONGTEXT       NOT NULL,
  `state`         LONGTEXT       NOT NULL,
  `problems`      LONGTEXT       NOT NULL,
  `topics`        LONGTEXT       NOT NULL,
  `started_at`    DATETIME(6)    NOT NULL,
  `state_at`      DATETIME(6)    NOT NULL,
  `seen_at`       DATETIME(6)    NOT NULL,
  `applied`       BIGINT         NOT NULL DEFAULT 0,
  `duplicates`    BIGINT         NOT NULL DEFAULT 0,
  `failed`        BIGINT         NOT NULL DEFAULT 0,
  `died`          BIGINT         NOT NULL DEFAULT 0,
  `lag_ms`        BIGINT,
  `max_lag_ms`    BIGINT         NOT NULL DEFAULT 0,
  PRIMARY KEY (`width`, `minute`, `consumer_name`, `worker`)
) ENGINE=InnoDB ROW_FORMAT=DYNAMIC DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin;

-- Which message caused which: name is the topic or the effect of message_id, and
-- cause_id is the message that cause_consumer handled, if any. The hashes stand for
-- the two IDs in the indexes, without scope and source. outbox_position is where a
-- message was added to outbox_messages. Old rows have the lowest positions, so that
-- added_at needs no index.
CREATE TABLE `yekbar_message_links` (
  `position`        BIGINT         NOT NULL AUTO_INCREMENT PRIMARY KEY,
  `id_hash`         VARBINARY(16)  NOT NULL,
  `cause_hash`      VARBINARY(16),
  `kind`            VARCHAR(16)    NOT NULL,
  `name`            LONGTEXT       NOT NULL,
  `message_id`      LONGTEXT       NOT NULL,
  `cause_consumer`  LONGTEXT       NOT NULL,
  `cause_id`        LONGTEXT       NOT NULL,
  `outbox_position` BIGINT,
  `added_at`        DATETIME(6)    NOT NULL DEFAULT (UTC_TIMESTAMP(6)),
  KEY `id` (`id_hash`),
  KEY `cause` (`cause_hash`)
) ENGINE=InnoDB ROW_FORMAT=DYNAMIC DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin;

UPDATE `yekbar_schema_version` SET `version` = 5, `migrated_at` = UTC_TIMESTAMP(6);

-- The highest version of each entity, for consumers with Config.Entity. If is_time is
-- set, version is in nanoseconds since 1970. message_id is the message that raised it.
-- It has no other index, which each message would have to write.
CREATE TABLE `yekbar_entity_versions` (
  `consumer_name` VARBINARY(255) NOT NULL,
  `entity`        VARBINARY(255) NOT NULL,
  `version`       BIGINT NOT NULL,
  `is_time`       BOOLEAN NOT NULL,
  `message_id`    VARBINARY(512) NOT NULL,
  `raised_at`     DATETIME(6) NOT NULL,
  PRIMARY KEY (`consumer_name`, `entity`)
) ENGINE=InnoDB ROW_FORMAT=DYNAMIC DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin;

-- The rate limit of each effect, in microseconds since 1970 by the database's clock.
-- last_us is the latest turn that a call got, at least interval_us after the one before.
-- No call begins before paused_until_us.
CREATE TABLE `yekbar_effect_rates` (
  `consumer_name`   VARBINARY(255) NOT NULL,
  `last_us`         BIGINT NOT NULL DEFAULT 0,
  `interval_us`     BIGINT NOT NULL DEFAULT 0,
  `paused_until_us` BIGINT NOT NULL DEFAULT 0,
  PRIMARY KEY (`consumer_name`)
) ENGINE=InnoDB ROW_FORMAT=DYNAMIC DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin;

UPDATE `yekbar_schema_version` SET `version` = 6, `migrated_at` = UTC_TIMESTAMP(6);

-- What a consumer keeps from one start to the next, as JSON: a part of its configuration,
-- an import, and a loss of claims. NULL accepts any worker.
-- The ALTER repeats a column's default. Without that, MySQL 8.0.19 calls it invalid.
ALTER TABLE `yekbar_consumers`
  ALTER COLUMN `first_seen` SET DEFAULT (UTC_TIMESTAMP(6)),
  ADD COLUMN `settings` LONGTEXT;

-- The warnings of the row's writer, as a list in which each text is followed by its cure.
-- setup has the settings that running processes compare with each other, as JSON.
ALTER TABLE `yekbar_worker_minutes`
  ADD COLUMN `warnings` LONGTEXT,
  ADD COLUMN `setup`    LONGTEXT;

UPDATE `yekbar_schema_version` SET `version` = 7, `migrated_at` = UTC_TIMESTAMP(6);

-- Version 8 changes only PostgreSQL.
UPDATE `yekbar_schema_version` SET `version` = 8, `migrated_at` = UTC_TIMESTAMP(6);

-- Version 9 changes only PostgreSQL.
UPDATE `yekbar_schema_version` SET `version` = 9, `migrated_at` = UTC_TIMESTAMP(6);

-- Version 10 changes only PostgreSQL.
UPDATE `yekbar_schema_version` SET `version` = 10, `migrated_at` = UTC_TIMESTAMP(6);

-- The watermark with which the latest pass through the claims began. Workers begin the next
-- pass when the watermark has moved on by a thirtieth of the retention. NULL lets them begin.
-- The ALTER repeats a column's default. Without that, MySQL 8.0.19 calls it invalid.
ALTER TABLE `yekbar_consumers`
  ALTER COLUMN `first_seen` SET DEFAULT (UTC_TIMESTAMP(6)),
  ADD COLUMN `pass_watermark` DATETIME(6);

UPDATE `yekbar_schema_version` SET `version` = 11, `migrated_at` = UTC_TIMESTAMP(6);

-- Hashes of a message's type and origin, which tell it from another message with the same ID and
-- payload. NULL conflicts with nothing. No row is rewritten.
-- The ALTER repeats a column's default. Without that, MySQL 8.0.19 calls it invalid.
ALTER TABLE `yekbar_processed_messages`
  ALTER COLUMN `processed_at` SET DEFAULT (UTC_TIMESTAMP(6)),
  ADD COLUMN `envelope` VARBINARY(255);

UPDATE `yekbar_schema_version` SET `version` = 12, `migrated_at` = UTC_TIMESTAMP(6);

-- Version 13 changes only PostgreSQL.
UPDATE `yekbar_schema_version` SET `version` = 13, `migrated_at` = UTC_TIMESTAMP(6);

INSERT INTO `yekbar_processed_messages` (`consumer_name`, `message_id`, `state`, `fingerprint`, `processed_at`, `envelope`) VALUES
('sql', '/shop applied', 'applied', x'0157dc937a9e1aa8bd027a1ba8fe3c0489', '2027-01-09 23:28:49.140973', x'3eeb7e96'),
('sql', '/shop attempts', 'dead', x'013c2eb39417c28b40e92632430c26af2e', '2027-01-09 23:28:49.200218', x'3eeb7e96'),
('sql', '/shop beyond-window', 'dead', x'012c393a63bf20801a5a2548df6f66d8d6', '2027-01-09 23:28:49.217244', x'3eeb7e96'),
('sql', '/shop boundary', 'dead', x'01e82de216b8fe86646d5ba9537fecbf5a', '2027-01-09 23:28:49.215222', x'3eeb7e96'),
('sql', '/shop crash', 'dead', x'0123b45d4dd54ebff7b2c0a5299af6c092', '2027-01-09 23:28:49.213235', x'3eeb7e96'),
('sql', '/shop discarded', 'dead', x'0159acb44d1fd2fee85bf48398cdda7096', '2027-01-09 23:28:49.227039', x'3eeb7e96'),
('sql', '/shop key-1', 'parked', x'015016920924a8aa385b14ef138316b436', '2027-01-09 23:28:49.190957', x'3eeb7e96'),
('sql', '/shop key-2', 'parked', x'0179f4d34b584eafc8963673a8bbcf7e3c', '2027-01-09 23:28:49.194410', x'3eeb7e96'),
('sql', '/shop parked', 'parked', x'01e973afef55bafe9dad46e01411901c6a', '2027-01-09 23:28:49.180170', x'3eeb7e96'),
('sql', '/shop parked-later', 'parked', x'01900ea0511d128cdcfd1aec3ec92cde61', '2027-01-09 23:28:49.187095', x'3eeb7e96'),
('sql', '/shop permanent', 'dead', x'011609116f9374cc771d5b82105cd2ae3d', '2027-01-09 23:28:49.202757', x'3eeb7e96'),
('sql', '/shop renamed', 'applied', x'01922a1cf67fb45c3a78498f92d549ba84', '2027-01-09 23:28:49.069751', x'3eeb7e96'),
('sql', '/shop replayed', 'parked', x'0148f5f9f630182f7f2858d18a69faf729', '2027-01-09 23:28:49.219806', x'3eeb7e96'),
('sql', 'sha256:raw:404b742b24dacf08af9db0e97cde172f04d2917c201a0edd56e83a78d1805a0f', 'dead', NULL, '2027-01-09 23:28:49.210930', NULL),
('sql', 'sha256:raw:4591b4788a0b852f4569270a48afbc116ba1b3a543d33ada2ec94bd1bc238167', 'dead', NULL, '2027-01-09 23:28:49.206061', NULL),
('sql', 'sha256:raw:72246c02ec5a209b75cbf0fd1e4f61893786de0fc096e591661c096fd5f8ae2b', 'dead', NULL, '2027-01-09 23:28:49.208764', NULL),
('sql-addresses', 'sql-moved-7', 'applied', x'01a05e4b185f78c935552346c9afe06dbc', '2027-01-09 23:28:49.396865', NULL),
('sql-letters', 'letter-7', 'parked', x'01266aa5886067fbbc1a3a39fe432fc5bb', '2027-01-09 23:28:49.406630', NULL),
('sql-pruned', '/shop old', 'applied', x'01dd8c124a1d107564997e5680e8c362b8', '2027-01-09 23:28:49.312154', x'3eeb7e96'),
('sql-reminder', 'cancelled', 'parked', NULL, '2027-01-09 23:28:48.729216', NULL),
('sql-reminder', 'due', 'parked', NULL, '2027-01-09 23:28:48.647807', NULL),
('sql-reminder', 'fired', 'applied', NULL, '2027-01-09 23:28:47.904879', NULL),
('sql-reminder', 'moved', 'parked', NULL, '2027-01-09 23:28:48.690382', NULL),
('sql-reminder', 'waiting', 'parked', NULL, '2027-01-09 23:28:48.775613', NULL),
('sql-wallet', 'first', 'dead', x'01e3b0c44298fc1c149afbf4c8996fb924', '2027-01-09 23:28:48.838214', x'83c874d3'),
('sql-wallet', 'second', 'parked', x'01e3b0c44298fc1c149afbf4c8996fb924', '2027-01-09 23:28:48.900765', x'c3b9fb78'),
('sql-wallet', 'set-1', 'applied', x'01e3b0c44298fc1c149afbf4c8996fb924', '2027-01-09 23:28:47.858550', x'4574f396'),
('sql-wallet', 'set-2', 'applied', x'01e3b0c44298fc1c149afbf4c8996fb924', '2027-01-09 23:28:48.643417', x'4574f396'),
('sql-wallet', 'set-3', 'applied', x'01e3b0c44298fc1c149afbf4c8996fb924', '2027-01-09 23:28:48.688286', x'7ab5853c'),
('sql-wallet', 'set-4', 'applied', x'01e3b0c44298fc1c149afbf4c8996fb924', '2027-01-09 23:28:48.727401', x'7ab5853c'),
('sql-wallet', 'set-5', 'applied', x'01e3b0c44298fc1c149afbf4c8996fb924', '2027-01-09 23:28:48.769270', x'7ab5853c');

INSERT INTO `yekbar_held_messages` (`position`, `consumer_name`, `message_id`, `state`, `reason`, `attempts`, `errors`, `due_at`, `held_at`, `owner`, `topic`, `ordering_key`, `ordered`, `key_hash`, `event_id`, `event_source`, `event_type`, `event_subject`, `event_time`, `headers`, `payload`, `raw`, `fingerprint`) VALUES
('2', 'sql-reminder', 'due', 'parked', 'timer', '0', '[]', '2027-01-09 23:28:48.649642', '2027-01-09 23:28:48.649642', NULL, '', 'due', '0', NULL, 'baca9356-42af-8222-ada0-609222378ad8', '', '', '', '2027-01-09T23:28:48.647354664Z', '[["Yekbar-Timer-Set-At","2027-01-09T23:28:48.647354664Z"],["Yekbar-Timer-Consumer","sql-wallet"],["Yekbar-Timer-Key","due"]]', 'set-2', NULL, NULL),
('3', 'sql-reminder', 'moved', 'parked', 'timer', '0', '[]', '2126-12-16 23:28:48.691541', '2126-12-16 23:28:48.691541', NULL, '', 'moved', '0', NULL, '46754ad9-2ca2-8a68-8d0f-71e3de939611', '', '', '', '2126-12-16T23:28:48.689986484Z', '[["Yekbar-Timer-Set-At","2027-01-09T23:28:48.689986484Z"],["Yekbar-Timer-Consumer","sql-wallet"],["Yekbar-Timer-Key","moved"]]', 'set-3', NULL, NULL),
('4', 'sql-reminder', 'cancelled', 'parked', 'timer', '0', '[]', '2126-12-16 23:28:48.730813', '2126-12-16 23:28:48.730813', NULL, '', 'cancelled', '0', NULL, 'c4899d2d-027e-8801-95c9-4a047beeed2a', '', '', '', '2126-12-16T23:28:48.728306048Z', '[["Yekbar-Timer-Set-At","2027-01-09T23:28:48.728306048Z"],["Yekbar-Timer-Consumer","sql-wallet"],["Yekbar-Timer-Key","cancelled"]]', 'set-4', NULL, NULL),
('5', 'sql-reminder', 'waiting', 'parked', 'timer', '0', '[]', '2126-12-16 23:28:48.776970', '2126-12-16 23:28:48.776970', NULL, '', 'waiting', '0', NULL, 'e3837bc4-34f6-8904-ae21-ffecd0d9e827', '', '', '', '2126-12-16T23:28:48.773982959Z', '[["Yekbar-Timer-Set-At","2027-01-09T23:28:48.773982959Z"],["Yekbar-Timer-Consumer","sql-wallet"],["Yekbar-Timer-Key","waiting"]]', 'set-5', NULL, NULL),
('6', 'sql-wallet', 'first', 'dead', 'permanent', '1', '["yekbar: consumer \\"sql-wallet\\": message \\"first\\": the account is closed [2027-01-09T23:28:48.832Z, release \\"v1\\"]"]', NULL, '2027-01-09 23:28:48.840754', NULL, 'sql-wallet', 'account', '1', x'9af211329b2fc82e5efe906062c73008', 'first', '', 'refused', 'customer-42', NULL, '[]', NULL, NULL, x'01e3b0c44298fc1c149afbf4c8996fb924'),
('7', 'sql-wallet', 'second', 'parked', 'behind-key', '0', '[]', '2027-01-09 23:28:48.904320', '2027-01-09 23:28:48.904320', NULL, 'sql-wallet', 'account', '1', x'9af211329b2fc82e5efe906062c73008', 'second', '', 'deposit', 'customer-42', NULL, '[]', NULL, NULL, x'01e3b0c44298fc1c149afbf4c8996fb924'),
('8', 'sql', '/shop parked', 'parked', 'delayed', '2', '["first\\nerror","it''s the second"]', '2027-01-09 23:28:49.237262', '2027-01-09 23:28:49.184017', NULL, 'orders', '', '0', NULL, 'parked', '/shop', 'order', 'ü ''x'' \\', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', x'7b226964223a227061726b6564227d00ff', NULL, x'01e973afef55bafe9dad46e01411901c6a'),
('9', 'sql', '/shop parked-later', 'parked', 'delayed', '2', '["first\\nerror","it''s the second"]', '2126-12-16 23:28:49.189081', '2027-01-09 23:28:49.189081', NULL, 'orders', '', '0', NULL, 'parked-later', '/shop', 'order', 'ü ''x'' \\', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', x'7b226964223a227061726b65642d6c61746572227d00ff', NULL, x'01900ea0511d128cdcfd1aec3ec92cde61'),
('10', 'sql', '/shop key-1', 'parked', 'delayed', '2', '["first\\nerror","it''s the second"]', '2027-01-09 23:28:49.192914', '2027-01-09 23:28:49.192914', NULL, 'orders', 'k', '1', x'8254c329a92850f6d539dd376f4816ee', 'key-1', '/shop', 'order', 'ü ''x'' \\', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', x'7b226964223a226b65792d31227d00ff', NULL, x'015016920924a8aa385b14ef138316b436'),
('11', 'sql', '/shop key-2', 'parked', 'behind-key', '2', '["first\\nerror","it''s the second"]', '2027-01-09 23:28:49.197202', '2027-01-09 23:28:49.197202', NULL, 'orders', 'k', '1', x'8254c329a92850f6d539dd376f4816ee', 'key-2', '/shop', 'order', 'ü ''x'' \\', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', x'7b226964223a226b65792d32227d00ff', NULL, x'0179f4d34b584eafc8963673a8bbcf7e3c'),
('12', 'sql', '/shop attempts', 'dead', 'attempts', '2', '["first\\nerror","it''s the second"]', NULL, '2027-01-09 23:28:49.201543', NULL, 'orders', '', '0', NULL, 'attempts', '/shop', 'order', 'ü ''x'' \\', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', x'7b226964223a22617474656d707473227d00ff', NULL, x'013c2eb39417c28b40e92632430c26af2e'),
('13', 'sql', '/shop permanent', 'dead', 'permanent', '2', '["first\\nerror","it''s the second"]', NULL, '2027-01-09 23:28:49.204622', NULL, 'orders', '', '0', NULL, 'permanent', '/shop', 'order', 'ü ''x'' \\', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', x'7b226964223a227065726d616e656e74227d00ff', NULL, x'011609116f9374cc771d5b82105cd2ae3d'),
('14', 'sql', 'sha256:raw:4591b4788a0b852f4569270a48afbc116ba1b3a543d33ada2ec94bd1bc238167', 'dead', 'conflict', '2', '["first\\nerror","it''s the second"]', NULL, '2027-01-09 23:28:49.207229', NULL, 'orders', '', '0', NULL, 'applied', '/shop', 'order', 'ü ''x'' \\', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', 'another', 'another', NULL),
('15', 'sql', 'sha256:raw:72246c02ec5a209b75cbf0fd1e4f61893786de0fc096e591661c096fd5f8ae2b', 'dead', 'identity', '2', '["first\\nerror","it''s the second"]', NULL, '2027-01-09 23:28:49.209769', NULL, 'orders', '', '0', NULL, 'identity', '/shop', 'order', 'ü ''x'' \\', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', x'7b226964223a226964656e74697479227d00ff', x'6964656e7469747900', NULL),
('16', 'sql', 'sha256:raw:404b742b24dacf08af9db0e97cde172f04d2917c201a0edd56e83a78d1805a0f', 'dead', 'undecodable', '2', '["first\\nerror","it''s the second"]', NULL, '2027-01-09 23:28:49.212027', NULL, 'orders', '', '0', NULL, 'undecodable', '/shop', 'order', 'ü ''x'' \\', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', x'7b226964223a22756e6465636f6461626c65227d00ff', x'756e6465636f6461626c6500', NULL),
('17', 'sql', '/shop crash', 'dead', 'crash', '2', '["first\\nerror","it''s the second"]', NULL, '2027-01-09 23:28:49.214266', NULL, 'orders', '', '0', NULL, 'crash', '/shop', 'order', 'ü ''x'' \\', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', x'7b226964223a226372617368227d00ff', NULL, x'0123b45d4dd54ebff7b2c0a5299af6c092'),
('18', 'sql', '/shop boundary', 'dead', 'boundary', '2', '["first\\nerror","it''s the second"]', NULL, '2027-01-09 23:28:49.216275', NULL, 'orders', '', '0', NULL, 'boundary', '/shop', 'order', 'ü ''x'' \\', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', x'7b226964223a22626f756e64617279227d00ff', NULL, x'01e82de216b8fe86646d5ba9537fecbf5a'),
('19', 'sql', '/shop beyond-window', 'dead', 'beyond-window', '2', '["first\\nerror","it''s the second"]', NULL, '2027-01-09 23:28:49.218627', NULL, 'orders', '', '0', NULL, 'beyond-window', '/shop', 'order', 'ü ''x'' \\', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', x'7b226964223a226265796f6e642d77696e646f77227d00ff', NULL, x'012c393a63bf20801a5a2548df6f66d8d6'),
('20', 'sql', '/shop replayed', 'parked', 'replayed', '0', '[]', '2027-01-09 23:28:49.224550', '2027-01-09 23:28:49.220787', NULL, 'orders', '', '0', NULL, 'replayed', '/shop', 'order', 'ü ''x'' \\', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', 'mended', NULL, x'0148f5f9f630182f7f2858d18a69faf729'),
('22', 'sql-letters', 'letter-7', 'parked', 'planned', '0', '[]', '2027-01-09 23:28:49.407514', '2027-01-09 23:28:49.407514', NULL, '', '', '0', NULL, 'letter-7', '', '', '', NULL, '[["content-type","application/json"],["Idempotency-Key","835b7f1c-42c6-80bd-807b-715fd903b46f"]]', '"7"', NULL, x'01266aa5886067fbbc1a3a39fe432fc5bb');

INSERT INTO `yekbar_results` (`consumer_name`, `message_id`, `result`) VALUES
('sql', '/shop applied', 'result of applied'),
('sql', '/shop renamed', 'result of renamed'),
('sql-pruned', '/shop old', 'result of old');

INSERT INTO `yekbar_attempts` (`consumer_name`, `message_id`, `failed`, `crashed`, `errors`, `started_at`, `start_until`, `changed_at`) VALUES
('sql', '/shop crashed', '0', '0', '[]', '2027-01-09 23:28:49.266839', '2027-01-09 23:28:49.266840', '2027-01-09 23:28:49.266839'),
('sql', '/shop failing', '2', '0', '["it''s full","still\\nfull"]', NULL, NULL, '2027-01-09 23:28:49.256134'),
('sql', '/shop running', '0', '0', '[]', '2027-01-09 23:28:49.271296', '2126-12-16 23:28:49.271296', '2027-01-09 23:28:49.271296');

INSERT INTO `yekbar_consumers` (`consumer_name`, `subscription`, `first_seen`, `renamed_to`, `watermark`, `watermark_called_at`, `published_watermark`, `published_at`, `prunable_watermark`, `prune_after`, `paused`, `paused_by`, `paused_reason`, `paused_at`, `settings`, `pass_watermark`) VALUES
('sql', 'nats ORDERS/sql', '2027-01-09 23:28:49.074571', NULL, NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, NULL, NULL, NULL),
('sql-configured', NULL, '2027-01-09 23:28:49.426834', NULL, NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, NULL, '{"scope":"topic","own_id":true,"entity":true,"rate":true,"retention":3153600000000000000,"changed":{"Scope":"2026-12-01T09:30:00Z"},"confirmed_at":"2026-12-01T09:30:00Z","import":{"with_source":true,"without_source":true,"mismatch":"it has a scope"},"sql_scope":"own","queues":["1f","2e"],"queues_at":"2026-12-01T09:30:00Z","lost_at":"2026-12-01T09:30:00Z","lost_after":"3d","recovered_at":"2026-12-01T09:30:00Z"}', NULL),
('sql-former', NULL, '2027-01-09 23:28:49.076707', 'sql', NULL, NULL, NULL, NULL, NULL, NULL, '1', 'yekbar', 'the consumer was renamed: stop the workers that use this name', NULL, NULL, NULL),
('sql-paused', NULL, '2027-01-09 23:28:49.245528', NULL, NULL, NULL, NULL, NULL, NULL, NULL, '1', 'ada', 'the warehouse''s list', '2027-01-09 23:28:49.246476', NULL, NULL),
('sql-pruned', NULL, '2027-01-09 23:28:49.322734', NULL, '2027-01-09 23:28:49.331965', '2027-01-09 23:28:49.331965', '2027-01-09 23:28:49.331965', '2027-01-09 23:28:49.331965', NULL, NULL, '0', NULL, NULL, NULL, NULL, NULL),
('sql-reminder', 'timers', '2027-01-09 23:28:47.706557', NULL, NULL, '2027-01-09 23:28:47.727878', NULL, NULL, NULL, NULL, '1', 'ada', 'the warehouse''s list', '2027-01-09 23:28:48.057245', '{"scope":"none","retention":2592000000000000,"id_from":"the transport","program":"github.com/yekbar-go/yekbar/test/databases/released.test"}', NULL),
('sql-wallet', NULL, '2027-01-09 23:28:47.728528', NULL, NULL, '2027-01-09 23:28:47.758641', NULL, NULL, NULL, NULL, '0', NULL, NULL, NULL, '{"scope":"none","retention":2592000000000000,"id_from":"the transport","program":"github.com/yekbar-go/yekbar/test/databases/released.test","queues":["3e2f7abedb8c736217925ce2"],"queues_at":"2027-01-09T23:28:47.788663Z"}', NULL);

INSERT INTO `yekbar_positions` (`consumer_name`, `partition_name`, `position`, `saved_at`) VALUES
('sql', 'ORDERS/0', '41', '2027-01-09 23:28:49.272671'),
('sql', 'ORDERS/1', '42', '2027-01-09 23:28:49.272671'),
('sql-wallet', 'sql-wallet', '7', '2027-01-09 23:28:49.012662');

INSERT INTO `yekbar_audit_log` (`id`, `acted_at`, `actor`, `reason`, `action`, `consumer_name`, `message_id`, `detail`, `batch`, `batch_end`, `errors`, `attempts`, `held_at`, `held_as`) VALUES
('1', '2027-01-09 23:28:48.060058', 'ada', 'the warehouse''s list', 'pause', 'sql-reminder', '', NULL, NULL, NULL, NULL, NULL, NULL, NULL),
('2', '2027-01-09 23:28:49.223546', 'ada', 'the warehouse''s list', 'correct', 'sql', '/shop replayed', 'mended', NULL, NULL, '["first\\nerror","it''s the second"]', '2', '2027-01-09 23:28:49.220787', 'permanent'),
('3', '2027-01-09 23:28:49.225555', 'ada', 'the warehouse''s list', 'replay', 'sql', '/shop replayed', x'7b226964223a227265706c61796564227d00ff', NULL, NULL, '["first\\nerror","it''s the second"]', '2', '2027-01-09 23:28:49.220787', 'permanent'),
('4', '2027-01-09 23:28:49.233268', 'ada', 'the warehouse''s list', 'discard', 'sql', '/shop discarded', x'7b227374617465223a2264656164222c22726561736f6e223a227065726d616e656e74222c226572726f7273223a5b2266697273745c6e6572726f72222c226974277320746865207365636f6e64225d2c22617474656d707473223a322c226f726465726564223a66616c73652c22706f736974696f6e223a32312c2268656c645f6174223a22323032372d30312d30395432333a32383a34392e3232383232385a222c22746f706963223a226f7264657273222c226f72646572696e675f6b6579223a22222c226964223a22646973636172646564222c22736f75726365223a222f73686f70222c2274797065223a226f72646572222c227375626a656374223a22c3bc20277827205c5c222c2274696d65223a22323032362d31322d30315430393a33303a30302e3030303030355a222c2268656164657273223a225b5b5c2274726163655c222c5c226261736536343a5951442f5c225d2c5b5c2274726163655c222c5c22625c225d5d222c2266696e6765727072696e74223a2241566d73744530663076376f572f53446d4d3361634a593d222c227061796c6f61645f6279746573223a32302c227261775f6279746573223a6e756c6c7d0a7b226964223a22646973636172646564227d00ff', NULL, NULL, '["first\\nerror","it''s the second"]', '2', '2027-01-09 23:28:49.228228', 'permanent'),
('5', '2027-01-09 23:28:49.238254', 'ada', 'the warehouse''s list', 'due', 'sql', '/shop parked', NULL, NULL, NULL, NULL, NULL, NULL, NULL),
('6', '2027-01-09 23:28:49.243814', 'ada', 'the warehouse''s list', 'forget', 'sql', '/shop forgotten', NULL, NULL, NULL, NULL, NULL, NULL, NULL),
('7', '2027-01-09 23:28:49.247868', 'ada', 'the warehouse''s list', 'pause', 'sql-paused', '', NULL, NULL, NULL, NULL, NULL, NULL, NULL),
('8', '2027-01-09 23:28:49.249080', 'ada', 'the warehouse''s list', 'rewind', 'sql', '', x'3700', NULL, NULL, NULL, NULL, NULL, NULL);

INSERT INTO `yekbar_outbox_messages` (`position`, `lane`, `state`, `key_hash`, `attempts`, `errors`, `due_at`, `added_at`, `sent_at`, `topic`, `ordering_key`, `event_id`, `event_source`, `event_type`, `event_subject`, `event_time`, `headers`, `payload`) VALUES
('1', '63', 'sent', NULL, '0', '[]', NULL, '2027-01-09 23:28:49.334594', '2027-01-09 23:28:49.352272', 'sql', '', 'sql kept', '/shop', 'order', 'ü ''x'' \\', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', x'7b226964223a2273716c206b657074227d00ff'),
('2', '17', 'held', x'11e2941d9899bd5de7c3f6f9c2b03b29', '1', '["refused"]', NULL, '2027-01-09 23:28:49.334594', NULL, 'sql', 'sql h', 'sql held-1', '/shop', 'order', 'ü ''x'' \\', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', x'7b226964223a2273716c2068656c642d31227d00ff'),
('3', '17', 'waiting', x'11e2941d9899bd5de7c3f6f9c2b03b29', '0', '[]', NULL, '2027-01-09 23:28:49.334594', NULL, 'sql', 'sql h', 'sql held-2', '/shop', 'order', 'ü ''x'' \\', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', x'7b226964223a2273716c2068656c642d32227d00ff'),
('4', '39', 'dead', x'672b52024b9f14885cdc9d07b1042102', '1', '["too large"]', NULL, '2027-01-09 23:28:49.334594', NULL, 'sql', 'sql d', 'sql dead-1', '/shop', 'order', 'ü ''x'' \\', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', x'7b226964223a2273716c20646561642d31227d00ff'),
('5', '39', 'waiting', x'672b52024b9f14885cdc9d07b1042102', '0', '[]', NULL, '2027-01-09 23:28:49.334594', NULL, 'sql', 'sql d', 'sql dead-2', '/shop', 'order', 'ü ''x'' \\', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', x'7b226964223a2273716c20646561642d32227d00ff'),
('6', '17', 'dead', NULL, '1', '["no route"]', NULL, '2027-01-09 23:28:49.334594', NULL, 'sql', '', 'sql given-up', '/shop', 'order', 'ü ''x'' \\', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', x'7b226964223a2273716c20676976656e2d7570227d00ff'),
('7', '23', 'waiting', x'9774c6bcc33ade671c536355313ff0d3', '0', '[]', NULL, '2027-01-09 23:28:49.335677', NULL, 'sql', 'sql k', 'sql first', '/shop', 'order', 'ü ''x'' \\', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', x'7b226964223a2273716c206669727374227d00ff'),
('8', '23', 'waiting', x'9774c6bcc33ade671c536355313ff0d3', '0', '[]', NULL, '2027-01-09 23:28:49.335677', NULL, 'sql', 'sql k', 'sql second', '/shop', 'order', 'ü ''x'' \\', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', x'7b226964223a2273716c207365636f6e64227d00ff'),
('9', '53', 'waiting', NULL, '0', '[]', NULL, '2027-01-09 23:28:49.335677', NULL, 'sql', '', 'sql single', '/shop', 'order', 'ü ''x'' \\', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', x'7b226964223a2273716c2073696e676c65227d00ff'),
('10', '23', 'waiting', x'9774c6bcc33ade671c536355313ff0d3', '0', '[]', NULL, '2027-01-09 23:28:49.336580', NULL, 'sql', 'sql k', 'sql third', '/shop', 'order', 'ü ''x'' \\', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', x'7b226964223a2273716c207468697264227d00ff'),
('11', '37', 'scheduled', NULL, '0', '[]', '2027-01-09 23:28:50.336696', '2027-01-09 23:28:49.337098', NULL, 'sql', '', 'sql due', '/shop', 'order', 'ü ''x'' \\', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', x'7b226964223a2273716c20647565227d00ff'),
('12', '0', 'scheduled', NULL, '0', '[]', '2200-01-01 00:00:00.000000', '2027-01-09 23:28:49.337720', NULL, 'sql', '', 'sql later', '/shop', 'order', 'ü ''x'' \\', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', x'7b226964223a2273716c206c61746572227d00ff');

INSERT INTO `yekbar_outbox_keys` (`key_hash`, `lane`, `due_at`, `allowed`, `released`, `dead`) VALUES
(x'11e2941d9899bd5de7c3f6f9c2b03b29', '17', '2027-01-09 23:28:49.356710', '2', '0', '0'),
(x'672b52024b9f14885cdc9d07b1042102', '39', NULL, '4', '0', '1');

DELETE FROM `yekbar_outbox_lanes`;

INSERT INTO `yekbar_outbox_lanes` (`lane`, `token`, `owner`, `leased_until`) VALUES
('0', '2', 'killed', '2027-01-09 23:28:50.453093'),
('1', '2', 'killed', '2027-01-09 23:28:50.453093'),
('2', '2', 'killed', '2027-01-09 23:28:50.453093'),
('3', '2', 'killed', '2027-01-09 23:28:50.453093'),
('4', '2', 'killed', '2027-01-09 23:28:50.453093'),
('5', '2', 'killed', '2027-01-09 23:28:50.453093'),
('6', '2', 'killed', '2027-01-09 23:28:50.453093'),
('7', '2', 'killed', '2027-01-09 23:28:50.453093'),
('8', '2', 'killed', '2027-01-09 23:28:50.453093'),
('9', '2', 'killed', '2027-01-09 23:28:50.453093'),
('10', '2', 'killed', '2027-01-09 23:28:50.453093'),
('11', '2', 'killed', '2027-01-09 23:28:50.453093'),
('12', '2', 'killed', '2027-01-09 23:28:50.453093'),
('13', '2', 'killed', '2027-01-09 23:28:50.453093'),
('14', '2', 'killed', '2027-01-09 23:28:50.453093'),
('15', '2', 'killed', '2027-01-09 23:28:50.453093'),
('16', '2', 'killed', '2027-01-09 23:28:50.453093'),
('17', '2', 'killed', '2027-01-09 23:28:50.453093'),
('18', '2', 'killed', '2027-01-09 23:28:50.453093'),
('19', '2', 'killed', '2027-01-09 23:28:50.453093'),
('20', '2', 'killed', '2027-01-09 23:28:50.453093'),
('21', '2', 'killed', '2027-01-09 23:28:50.453093'),
('22', '2', 'killed', '2027-01-09 23:28:50.453093'),
('23', '2', 'killed', '2027-01-09 23:28:50.453093'),
('24', '2', 'killed', '2027-01-09 23:28:50.453093'),
('25', '2', 'killed', '2027-01-09 23:28:50.453093'),
('26', '2', 'killed', '2027-01-09 23:28:50.453093'),
('27', '2', 'killed', '2027-01-09 23:28:50.453093'),
('28', '2', 'killed', '2027-01-09 23:28:50.453093'),
('29', '2', 'killed', '2027-01-09 23:28:50.453093'),
('30', '2', 'killed', '2027-01-09 23:28:50.453093'),
('31', '2', 'killed', '2027-01-09 23:28:50.453093'),
('32', '2', 'killed', '2027-01-09 23:28:50.453093'),
('33', '2', 'killed', '2027-01-09 23:28:50.453093'),
('34', '2', 'killed', '2027-01-09 23:28:50.453093'),
('35', '2', 'killed', '2027-01-09 23:28:50.453093'),
('36', '2', 'killed', '2027-01-09 23:28:50.453093'),
('37', '2', 'killed', '2027-01-09 23:28:50.453093'),
('38', '2', 'killed', '2027-01-09 23:28:50.453093'),
('39', '2', 'killed', '2027-01-09 23:28:50.453093'),
('40', '2', 'killed', '2027-01-09 23:28:50.453093'),
('41', '2', 'killed', '2027-01-09 23:28:50.453093'),
('42', '2', 'killed', '2027-01-09 23:28:50.453093'),
('43', '2', 'killed', '2027-01-09 23:28:50.453093'),
('44', '2', 'killed', '2027-01-09 23:28:50.453093'),
('45', '2', 'killed', '2027-01-09 23:28:50.453093'),
('46', '2', 'killed', '2027-01-09 23:28:50.453093'),
('47', '2', 'killed', '2027-01-09 23:28:50.453093'),
('48', '2', 'killed', '2027-01-09 23:28:50.453093'),
('49', '2', 'killed', '2027-01-09 23:28:50.453093'),
('50', '2', 'killed', '2027-01-09 23:28:50.453093'),
('51', '2', 'killed', '2027-01-09 23:28:50.453093'),
('52', '2', 'killed', '2027-01-09 23:28:50.453093'),
('53', '2', 'killed', '2027-01-09 23:28:50.453093'),
('54', '2', 'killed', '2027-01-09 23:28:50.453093'),
('55', '2', 'killed', '2027-01-09 23:28:50.453093'),
('56', '2', 'killed', '2027-01-09 23:28:50.453093'),
('57', '2', 'killed', '2027-01-09 23:28:50.453093'),
('58', '2', 'killed', '2027-01-09 23:28:50.453093'),
('59', '2', 'killed', '2027-01-09 23:28:50.453093'),
('60', '2', 'killed', '2027-01-09 23:28:50.453093'),
('61', '2', 'killed', '2027-01-09 23:28:50.453093'),
('62', '2', 'killed', '2027-01-09 23:28:50.453093'),
('63', '2', 'killed', '2027-01-09 23:28:50.453093');

INSERT INTO `yekbar_outbox_relays` (`relay`, `seen_until`) VALUES
('killed', '2027-01-09 23:28:50.450368');

INSERT INTO `yekbar_effect_calls` (`consumer_name`, `message_id`, `calls`, `undone`, `begun_at`, `called_at`, `answer`, `call_key`) VALUES
('sql-letters', 'letter-7', '1', '0', '2027-01-09 23:28:49.412543', '2027-01-09 23:28:49.412543', NULL, NULL);

INSERT INTO `yekbar_worker_minutes` (`width`, `minute`, `consumer_name`, `worker`, `kind`, `release_name`, `host`, `state`, `problems`, `topics`, `started_at`, `state_at`, `seen_at`, `applied`, `duplicates`, `failed`, `died`, `lag_ms`, `max_lag_ms`, `warnings`, `setup`) VALUES
('1', '2026-12-01 09:30:00.000000', 'sql', 'w', '', '', '', '', '[]', '[]', '2026-12-01 09:30:00.000000', '2026-12-01 09:30:00.000000', '2026-12-01 09:30:00.000000', '12', '0', '0', '0', NULL, '0', '[]', ''),
('1', '2026-12-01 09:30:00.000000', 'sql-configured', 'w', '', '', '', '', '[]', '[]', '2026-12-01 09:30:00.000000', '2026-12-01 09:30:00.000000', '2026-12-01 09:30:00.000000', '0', '0', '0', '0', NULL, '0', '["it''s slow","add\\na worker"]', '{"scope":"topic"}'),
('1', '2027-01-09 23:28:00.000000', 'sql-reminder', 'npda3cthezrn', 'worker', 'v1', 'vm', 'stopped', '[]', '[]', '2027-01-09 23:28:47.760000', '2027-01-09 23:28:49.001000', '2027-01-09 23:28:49.001000', '1', '0', '0', '0', NULL, '21', '[]', '{"shared":{"Entity":"off","GoOn":"off","Order":"unordered","OrderingKey":"off","Retention":"720h0m0s"},"checks_conflicts":true,"process":8866}'),
('1', '2027-01-09 23:28:00.000000', 'sql-wallet', 'o4rqs5exmpzp', 'worker', 'v1', 'vm', 'stopped', '[]', '["sql-wallet"]', '2027-01-09 23:28:47.836000', '2027-01-09 23:28:49.013000', '2027-01-09 23:28:49.013000', '5', '0', '0', '1', NULL, '9', '[]', '{"shared":{"Entity":"off","GoOn":"off","Order":"unordered","OrderingKey":"off","Retention":"720h0m0s"},"checks_conflicts":true,"process":8866}'),
('10', '2027-01-09 23:20:00.000000', 'sql-reminder', 'npda3cthezrn', 'worker', 'v1', 'vm', 'stopped', '[]', '[]', '2027-01-09 23:28:47.760000', '2027-01-09 23:28:49.001000', '2027-01-09 23:28:49.001000', '1', '0', '0', '0', NULL, '21', '[]', '{"shared":{"Entity":"off","GoOn":"off","Order":"unordered","OrderingKey":"off","Retention":"720h0m0s"},"checks_conflicts":true,"process":8866}'),
('10', '2027-01-09 23:20:00.000000', 'sql-wallet', 'o4rqs5exmpzp', 'worker', 'v1', 'vm', 'stopped', '[]', '["sql-wallet"]', '2027-01-09 23:28:47.836000', '2027-01-09 23:28:49.013000', '2027-01-09 23:28:49.013000', '5', '0', '0', '1', NULL, '9', '[]', '{"shared":{"Entity":"off","GoOn":"off","Order":"unordered","OrderingKey":"off","Retention":"720h0m0s"},"checks_conflicts":true,"process":8866}');

INSERT INTO `yekbar_message_links` (`position`, `id_hash`, `cause_hash`, `kind`, `name`, `message_id`, `cause_consumer`, `cause_id`, `outbox_position`, `added_at`) VALUES
('1', x'a2e63484d3fc69d25121bab716508f1e', x'492976104430a82e1fb5d24aab942470', 'claim-key', 'sql-wallet', 'set-1', '', '', NULL, '2027-01-09 23:28:47.862024'),
('2', x'723f70fb4b440af5cc0bd5c1d2d2e827', x'492976104430a82e1fb5d24aab942470', 'claim-key', 'sql-wallet', 'set-1', '', '', NULL, '2027-01-09 23:28:47.862024'),
('3', x'271ccaf914be3bf18c89eb6ce7fb0fe6', x'9a98d0927404001c85c15b094f91adec', 'claim-key', 'sql-wallet', 'set-2', '', '', NULL, '2027-01-09 23:28:48.646878'),
('4', x'723f70fb4b440af5cc0bd5c1d2d2e827', x'9a98d0927404001c85c15b094f91adec', 'claim-key', 'sql-wallet', 'set-2', '', '', NULL, '2027-01-09 23:28:48.646878'),
('5', x'ef11cba29fc64b1afb568a3f1a787f27', x'48822ffaf1921b08d6cbd75bc61bed77', 'claim-key', 'sql-wallet', 'set-3', '', '', NULL, '2027-01-09 23:28:48.689679'),
('6', x'723f70fb4b440af5cc0bd5c1d2d2e827', x'48822ffaf1921b08d6cbd75bc61bed77', 'claim-key', 'sql-wallet', 'set-3', '', '', NULL, '2027-01-09 23:28:48.689679'),
('7', x'f8ebdb0b983018ad7d078f05bcf21bd4', x'90c9d5de1911406e4e9e836f1e0c8bb0', 'claim-key', 'sql-wallet', 'set-4', '', '', NULL, '2027-01-09 23:28:48.728047'),
('8', x'723f70fb4b440af5cc0bd5c1d2d2e827', x'90c9d5de1911406e4e9e836f1e0c8bb0', 'claim-key', 'sql-wallet', 'set-4', '', '', NULL, '2027-01-09 23:28:48.728047'),
('9', x'02e7a7f089dcd381142edbeb8a821e0a', x'91c77885518ccea3779107c353665848', 'claim-key', 'sql-wallet', 'set-5', '', '', NULL, '2027-01-09 23:28:48.773225'),
('10', x'723f70fb4b440af5cc0bd5c1d2d2e827', x'91c77885518ccea3779107c353665848', 'claim-key', 'sql-wallet', 'set-5', '', '', NULL, '2027-01-09 23:28:48.773225'),
('13', x'd12577469a4b3f360be90357b4c34d08', x'c7e025dc32e85faf25375abe222327f2', 'claim-key', 'sql-wallet', 'first', '', '', NULL, '2027-01-09 23:28:48.838823'),
('14', x'723f70fb4b440af5cc0bd5c1d2d2e827', x'c7e025dc32e85faf25375abe222327f2', 'claim-key', 'sql-wallet', 'first', '', '', NULL, '2027-01-09 23:28:48.838823'),
('15', x'd12577469a4b3f360be90357b4c34d08', x'7ca26fec1395183df4cb199bb0529b5e', 'claim-key', 'sql-wallet', 'second', '', '', NULL, '2027-01-09 23:28:48.901778'),
('16', x'723f70fb4b440af5cc0bd5c1d2d2e827', x'7ca26fec1395183df4cb199bb0529b5e', 'claim-key', 'sql-wallet', 'second', '', '', NULL, '2027-01-09 23:28:48.901778'),
('17', x'e77eac733356db71906c68459c2f200c', x'8c6a19def828a3e108e19a1668701e58', 'effect', 'sql-letters', 'letter-7', 'sql-addresses', 'sql-moved-7', NULL, '2027-01-09 23:28:49.409155');

INSERT INTO `yekbar_entity_versions` (`consumer_name`, `entity`, `version`, `is_time`, `message_id`, `raised_at`) VALUES
('sql-addresses', '42', '7', '0', 'sql-moved-7', '2027-01-09 23:28:49.401750');

INSERT INTO `yekbar_effect_rates` (`consumer_name`, `last_us`, `interval_us`, `paused_until_us`) VALUES
('sql-letters', '1799537329416828', '3600000000', '0');

DELETE FROM `yekbar_installation`;

INSERT INTO `yekbar_installation` (`only_row`, `id`) VALUES
('1', 'ce0b7fde3123b8789719d513f0b240d8');

INSERT INTO `yekbar_queue_messages` (`position`, `queue`, `ordering_key`, `key_hash`, `event_id`, `event_source`, `event_type`, `event_subject`, `event_time`, `headers`, `payload`, `enqueued_at`, `due_at`, `deliveries`, `lease`, `acknowledged_at`) VALUES
('1', 'jobs', 'k', x'8254c329a92850f6d539dd376f4816ee', 'done', '/shop', 'order', 'ü ''x'' \\', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', x'7b226964223a22646f6e65227d00ff', '2027-01-09 23:28:49.442452', '2027-01-09 23:29:19.447616', '1', NULL, '2027-01-09 23:28:49.448757'),
('2', 'jobs', 'k', x'8254c329a92850f6d539dd376f4816ee', 'again', '/shop', 'order', 'ü ''x'' \\', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', x'7b226964223a22616761696e227d00ff', '2027-01-09 23:28:49.442452', '2027-01-09 23:28:49.449459', '1', NULL, NULL),
('3', 'jobs', 'k', x'8254c329a92850f6d539dd376f4816ee', 'job-1', '/shop', 'order', 'ü ''x'' \\', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', x'7b226964223a226a6f622d31227d00ff', '2027-01-09 23:28:49.442452', '2027-01-09 23:28:49.442452', '0', NULL, NULL),
('4', 'jobs', 'k', x'8254c329a92850f6d539dd376f4816ee', 'job-2', '/shop', 'order', 'ü ''x'' \\', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', x'7b226964223a226a6f622d32227d00ff', '2027-01-09 23:28:49.442452', '2027-01-09 23:28:49.442452', '0', NULL, NULL);
