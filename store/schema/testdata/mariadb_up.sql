-- The version of these tables, and the oldest release's that can use them.
CREATE TABLE `Shop1_schema_version` (
  `only_row`       TINYINT     NOT NULL DEFAULT 1 PRIMARY KEY CHECK (`only_row` = 1),
  `version`        INT         NOT NULL,
  `min_compatible` INT         NOT NULL,
  `migrated_at`    DATETIME(6) NOT NULL DEFAULT (UTC_TIMESTAMP(6))
) ENGINE=InnoDB ROW_FORMAT=DYNAMIC DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin;

-- One row a message and consumer: the claim. VARBINARY compares byte for byte;
-- a secondary unique key would block neighbours, hence the primary key. It has
-- no other key, which each claim would have to write: who prunes walks the
-- primary key.
CREATE TABLE `Shop1_processed_messages` (
  `consumer_name` VARBINARY(255) NOT NULL,
  `message_id`    VARBINARY(512) NOT NULL,
  `state`         VARCHAR(16)    NOT NULL CHECK (`state` IN ('applied', 'parked', 'dead')),
  `fingerprint`   VARBINARY(255),
  `processed_at`  DATETIME(6)    NOT NULL DEFAULT (UTC_TIMESTAMP(6)),
  PRIMARY KEY (`consumer_name`, `message_id`)
) ENGINE=InnoDB ROW_FORMAT=DYNAMIC DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin;

-- What handlers returned, for repeats.
CREATE TABLE `Shop1_results` (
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
CREATE TABLE `Shop1_held_messages` (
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
CREATE TABLE `Shop1_attempts` (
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
CREATE TABLE `Shop1_consumers` (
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
CREATE TABLE `Shop1_positions` (
  `consumer_name`  VARBINARY(255) NOT NULL,
  `partition_name` VARBINARY(512) NOT NULL,
  `position`       LONGTEXT       NOT NULL,
  `saved_at`       DATETIME(6)    NOT NULL DEFAULT (UTC_TIMESTAMP(6)),
  PRIMARY KEY (`consumer_name`, `partition_name`)
) ENGINE=InnoDB ROW_FORMAT=DYNAMIC DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin;

-- What people did. Text is as in held_messages.
CREATE TABLE `Shop1_audit_log` (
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

INSERT INTO `Shop1_schema_version` (`version`, `min_compatible`) VALUES (1, 1);

-- Messages for the queues of the package sqlbroker. Text, headers and key_hash
-- are as in held_messages. A message may be delivered when due_at is past; until
-- then lease, a token, says who has it, and deliveries counts how often it was
-- leased. What was acknowledged is deleted, or kept for a while, with
-- acknowledged_at. No key has a column that leasing changes. pending also finds
-- what is kept, by when it was acknowledged.
CREATE TABLE `Shop1_queue_messages` (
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

UPDATE `Shop1_schema_version` SET `version` = 2, `migrated_at` = UTC_TIMESTAMP(6);

-- A random ID of these tables: messages that handlers add derive theirs from it.
CREATE TABLE `Shop1_installation` (
  `only_row` TINYINT      NOT NULL DEFAULT 1 PRIMARY KEY CHECK (`only_row` = 1),
  `id`       VARCHAR(64)  NOT NULL
) ENGINE=InnoDB ROW_FORMAT=DYNAMIC DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin;

INSERT INTO `Shop1_installation` (`id`) VALUES (LOWER(HEX(RANDOM_BYTES(16))));

-- Messages to send. Text, headers, errors and key_hash are as in held_messages.
-- A row's state says what becomes of it: waiting ones are sent, in the order of
-- their positions, but for those whose key is in outbox_keys: there they wait
-- for a held one, which failed. Scheduled ones wait for due_at. What was sent is
-- deleted, or kept for a while with sent_at. lane is a hash of the key: a relay
-- sends the lanes that it leases.
CREATE TABLE `Shop1_outbox_messages` (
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
CREATE TABLE `Shop1_outbox_keys` (
  `key_hash` VARBINARY(16) NOT NULL PRIMARY KEY,
  `lane`     SMALLINT      NOT NULL,
  `due_at`   DATETIME(6),
  `allowed`  BIGINT        NOT NULL DEFAULT 0,
  `released` TINYINT       NOT NULL DEFAULT 0,
  `dead`     TINYINT       NOT NULL DEFAULT 0
) ENGINE=InnoDB ROW_FORMAT=DYNAMIC DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin;

-- Who sends what. token grows when a lane changes hands: the fencing token.
CREATE TABLE `Shop1_outbox_lanes` (
  `lane`         SMALLINT NOT NULL PRIMARY KEY,
  `token`        BIGINT   NOT NULL DEFAULT 0,
  `owner`        VARCHAR(255),
  `leased_until` DATETIME(6)
) ENGINE=InnoDB ROW_FORMAT=DYNAMIC DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin;

INSERT INTO `Shop1_outbox_lanes` (`lane`)
WITH RECURSIVE `n` (`i`) AS (SELECT 0 UNION ALL SELECT `i` + 1 FROM `n` WHERE `i` < 63) SELECT `i` FROM `n`;

-- The relays, and until when each is taken to run.
CREATE TABLE `Shop1_outbox_relays` (
  `relay`      VARBINARY(255) NOT NULL PRIMARY KEY,
  `seen_until` DATETIME(6)    NOT NULL
) ENGINE=InnoDB ROW_FORMAT=DYNAMIC DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin;

-- What transactions lock that wait for each other before they add to a key: the
-- row of its hash.
CREATE TABLE `Shop1_outbox_locks` (
  `slot` SMALLINT NOT NULL PRIMARY KEY
) ENGINE=InnoDB ROW_FORMAT=DYNAMIC DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin;

INSERT INTO `Shop1_outbox_locks` (`slot`)
WITH RECURSIVE `n` (`i`) AS (SELECT 0 UNION ALL SELECT `i` + 1 FROM `n` WHERE `i` < 511) SELECT `i` FROM `n`;

UPDATE `Shop1_schema_version` SET `version` = 3, `migrated_at` = UTC_TIMESTAMP(6);

-- Calls to other systems that effects have begun. An effect is a parked message
-- (held_messages) that asks for a call. calls counts the calls that have begun, and
-- undone is how many of them, from the first on, certainly did nothing. begun_at is
-- when the first of the others began, called_at is when the last one began. answer
-- is what the destination answered, if the change that follows is not committed
-- yet. call_key replaces the idempotency key of the message.
CREATE TABLE `Shop1_effect_calls` (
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

UPDATE `Shop1_schema_version` SET `version` = 4, `migrated_at` = UTC_TIMESTAMP(6);

-- The history of a replay: batch names a replay of many messages. Only its first
-- entry has batch_end, the highest position that the batch may replay. errors, attempts,
-- held_at and held_as are what the held message had; held_as was its reason.
-- Each ALTER repeats a column's default. Without that, MySQL 8.0.19 calls it invalid.
ALTER TABLE `Shop1_audit_log`
  ALTER COLUMN `acted_at` SET DEFAULT (UTC_TIMESTAMP(6)),
  ADD COLUMN `batch`     VARCHAR(64),
  ADD COLUMN `batch_end` BIGINT,
  ADD COLUMN `errors`    LONGTEXT,
  ADD COLUMN `attempts`  INT,
  ADD COLUMN `held_at`   DATETIME(6),
  ADD COLUMN `held_as`   VARCHAR(64);

-- The history of one message; the discarded messages, among the many entries of replays;
-- the entries of a batch; and the first entry of each batch.
ALTER TABLE `Shop1_audit_log`
  ALTER COLUMN `acted_at` SET DEFAULT (UTC_TIMESTAMP(6)),
  ADD INDEX `message` (`consumer_name`, `message_id`, `id`),
  ADD INDEX `action`  (`consumer_name`, `action`, `id`),
  ADD INDEX `batch`   (`batch`),
  ADD INDEX `batches` (`batch_end`),
  LOCK=NONE;

-- Dead messages, in the order in which they were held.
ALTER TABLE `Shop1_held_messages`
  ALTER COLUMN `held_at` SET DEFAULT (UTC_TIMESTAMP(6)),
  ADD INDEX `dead` (`consumer_name`, `state`, `position`),
  LOCK=NONE;

-- What each worker, relay and HTTP handler did in one minute. The writer repeats
-- its row with the minute's totals; seen_at is up to when they count. width is 1, or
-- 10 in a row for ten minutes. state_at is when the state began. lag_ms is the last
-- lag, or NULL if that is unknown. Text is as in held_messages.
CREATE TABLE `Shop1_worker_minutes` (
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
CREATE TABLE `Shop1_message_links` (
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

UPDATE `Shop1_schema_version` SET `version` = 5, `migrated_at` = UTC_TIMESTAMP(6);

-- The highest version of each entity, for consumers with Config.Entity. If is_time is
-- set, version is in nanoseconds since 1970. message_id is the message that raised it.
-- It has no other index, which each message would have to write.
CREATE TABLE `Shop1_entity_versions` (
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
CREATE TABLE `Shop1_effect_rates` (
  `consumer_name`   VARBINARY(255) NOT NULL,
  `last_us`         BIGINT NOT NULL DEFAULT 0,
  `interval_us`     BIGINT NOT NULL DEFAULT 0,
  `paused_until_us` BIGINT NOT NULL DEFAULT 0,
  PRIMARY KEY (`consumer_name`)
) ENGINE=InnoDB ROW_FORMAT=DYNAMIC DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin;

UPDATE `Shop1_schema_version` SET `version` = 6, `migrated_at` = UTC_TIMESTAMP(6);

-- What a consumer keeps from one start to the next, as JSON: a part of its configuration,
-- an import, and a loss of claims. NULL accepts any worker.
-- The ALTER repeats a column's default. Without that, MySQL 8.0.19 calls it invalid.
ALTER TABLE `Shop1_consumers`
  ALTER COLUMN `first_seen` SET DEFAULT (UTC_TIMESTAMP(6)),
  ADD COLUMN `settings` LONGTEXT;

-- The warnings of the row's writer, as a list in which each text is followed by its cure.
-- setup has the settings that running processes compare with each other, as JSON.
ALTER TABLE `Shop1_worker_minutes`
  ADD COLUMN `warnings` LONGTEXT,
  ADD COLUMN `setup`    LONGTEXT;

UPDATE `Shop1_schema_version` SET `version` = 7, `migrated_at` = UTC_TIMESTAMP(6);

-- Version 8 changes only PostgreSQL.
UPDATE `Shop1_schema_version` SET `version` = 8, `migrated_at` = UTC_TIMESTAMP(6);

-- Version 9 changes only PostgreSQL.
UPDATE `Shop1_schema_version` SET `version` = 9, `migrated_at` = UTC_TIMESTAMP(6);

-- Version 10 changes only PostgreSQL.
UPDATE `Shop1_schema_version` SET `version` = 10, `migrated_at` = UTC_TIMESTAMP(6);

-- The watermark with which the latest pass through the claims began. Workers begin the next
-- pass when the watermark has moved on by a thirtieth of the retention. NULL lets them begin.
-- The ALTER repeats a column's default. Without that, MySQL 8.0.19 calls it invalid.
ALTER TABLE `Shop1_consumers`
  ALTER COLUMN `first_seen` SET DEFAULT (UTC_TIMESTAMP(6)),
  ADD COLUMN `pass_watermark` DATETIME(6);

UPDATE `Shop1_schema_version` SET `version` = 11, `migrated_at` = UTC_TIMESTAMP(6);

-- Hashes of a message's type and origin, which tell it from another message with the same ID and
-- payload. NULL conflicts with nothing. No row is rewritten.
-- The ALTER repeats a column's default. Without that, MySQL 8.0.19 calls it invalid.
ALTER TABLE `Shop1_processed_messages`
  ALTER COLUMN `processed_at` SET DEFAULT (UTC_TIMESTAMP(6)),
  ADD COLUMN `envelope` VARBINARY(255);

UPDATE `Shop1_schema_version` SET `version` = 12, `migrated_at` = UTC_TIMESTAMP(6);

-- Version 13 changes only PostgreSQL.
UPDATE `Shop1_schema_version` SET `version` = 13, `migrated_at` = UTC_TIMESTAMP(6);
