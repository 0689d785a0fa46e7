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

INSERT INTO `yekbar_processed_messages` (`consumer_name`, `message_id`, `state`, `fingerprint`, `processed_at`) VALUES
('sql', '/shop applied', 'applied', x'0157dc937a9e1aa8bd027a1ba8fe3c0489', '2026-12-26 04:42:58.857188'),
('sql', '/shop attempts', 'dead', x'013c2eb39417c28b40e92632430c26af2e', '2026-12-26 04:42:58.908740'),
('sql', '/shop beyond-window', 'dead', x'012c393a63bf20801a5a2548df6f66d8d6', '2026-12-26 04:42:58.922807'),
('sql', '/shop boundary', 'dead', x'01e82de216b8fe86646d5ba9537fecbf5a', '2026-12-26 04:42:58.921439'),
('sql', '/shop crash', 'dead', x'0123b45d4dd54ebff7b2c0a5299af6c092', '2026-12-26 04:42:58.919756'),
('sql', '/shop discarded', 'dead', x'0159acb44d1fd2fee85bf48398cdda7096', '2026-12-26 04:42:58.935098'),
('sql', '/shop key-1', 'parked', x'015016920924a8aa385b14ef138316b436', '2026-12-26 04:42:58.899163'),
('sql', '/shop key-2', 'parked', x'0179f4d34b584eafc8963673a8bbcf7e3c', '2026-12-26 04:42:58.906844'),
('sql', '/shop parked', 'parked', x'01e973afef55bafe9dad46e01411901c6a', '2026-12-26 04:42:58.895066'),
('sql', '/shop parked-later', 'parked', x'01900ea0511d128cdcfd1aec3ec92cde61', '2026-12-26 04:42:58.897049'),
('sql', '/shop permanent', 'dead', x'011609116f9374cc771d5b82105cd2ae3d', '2026-12-26 04:42:58.910626'),
('sql', '/shop renamed', 'applied', x'01922a1cf67fb45c3a78498f92d549ba84', '2026-12-26 04:42:58.797036'),
('sql', '/shop replayed', 'parked', x'0148f5f9f630182f7f2858d18a69faf729', '2026-12-26 04:42:58.924470'),
('sql', 'sha256:raw:404b742b24dacf08af9db0e97cde172f04d2917c201a0edd56e83a78d1805a0f', 'dead', NULL, '2026-12-26 04:42:58.916984'),
('sql', 'sha256:raw:4591b4788a0b852f4569270a48afbc116ba1b3a543d33ada2ec94bd1bc238167', 'dead', NULL, '2026-12-26 04:42:58.912470'),
('sql', 'sha256:raw:72246c02ec5a209b75cbf0fd1e4f61893786de0fc096e591661c096fd5f8ae2b', 'dead', NULL, '2026-12-26 04:42:58.914437'),
('sql-pruned', '/shop old', 'applied', x'01dd8c124a1d107564997e5680e8c362b8', '2026-12-26 04:42:59.011974');

INSERT INTO `yekbar_held_messages` (`position`, `consumer_name`, `message_id`, `state`, `reason`, `attempts`, `errors`, `due_at`, `held_at`, `owner`, `topic`, `ordering_key`, `ordered`, `key_hash`, `event_id`, `event_source`, `event_type`, `event_subject`, `event_time`, `headers`, `payload`, `raw`, `fingerprint`) VALUES
('1', 'sql', '/shop parked', 'parked', 'delayed', '2', '["first\\nerror","it''s the second"]', '2026-12-26 04:42:58.948564', '2026-12-26 04:42:58.896218', NULL, 'orders', '', '0', NULL, 'parked', '/shop', 'order', 'ü ''x'' \\', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', x'7b226964223a227061726b6564227d00ff', NULL, x'01e973afef55bafe9dad46e01411901c6a'),
('2', 'sql', '/shop parked-later', 'parked', 'delayed', '2', '["first\\nerror","it''s the second"]', '2126-12-02 04:42:58.898466', '2026-12-26 04:42:58.898466', NULL, 'orders', '', '0', NULL, 'parked-later', '/shop', 'order', 'ü ''x'' \\', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', x'7b226964223a227061726b65642d6c61746572227d00ff', NULL, x'01900ea0511d128cdcfd1aec3ec92cde61'),
('3', 'sql', '/shop key-1', 'parked', 'delayed', '2', '["first\\nerror","it''s the second"]', '2026-12-26 04:42:58.901851', '2026-12-26 04:42:58.901851', NULL, 'orders', 'k', '1', x'8254c329a92850f6d539dd376f4816ee', 'key-1', '/shop', 'order', 'ü ''x'' \\', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', x'7b226964223a226b65792d31227d00ff', NULL, x'015016920924a8aa385b14ef138316b436'),
('4', 'sql', '/shop key-2', 'parked', 'behind-key', '2', '["first\\nerror","it''s the second"]', '2026-12-26 04:42:58.908137', '2026-12-26 04:42:58.908137', NULL, 'orders', 'k', '1', x'8254c329a92850f6d539dd376f4816ee', 'key-2', '/shop', 'order', 'ü ''x'' \\', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', x'7b226964223a226b65792d32227d00ff', NULL, x'0179f4d34b584eafc8963673a8bbcf7e3c'),
('5', 'sql', '/shop attempts', 'dead', 'attempts', '2', '["first\\nerror","it''s the second"]', NULL, '2026-12-26 04:42:58.909716', NULL, 'orders', '', '0', NULL, 'attempts', '/shop', 'order', 'ü ''x'' \\', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', x'7b226964223a22617474656d707473227d00ff', NULL, x'013c2eb39417c28b40e92632430c26af2e'),
('6', 'sql', '/shop permanent', 'dead', 'permanent', '2', '["first\\nerror","it''s the second"]', NULL, '2026-12-26 04:42:58.911685', NULL, 'orders', '', '0', NULL, 'permanent', '/shop', 'order', 'ü ''x'' \\', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', x'7b226964223a227065726d616e656e74227d00ff', NULL, x'011609116f9374cc771d5b82105cd2ae3d'),
('7', 'sql', 'sha256:raw:4591b4788a0b852f4569270a48afbc116ba1b3a543d33ada2ec94bd1bc238167', 'dead', 'conflict', '2', '["first\\nerror","it''s the second"]', NULL, '2026-12-26 04:42:58.913439', NULL, 'orders', '', '0', NULL, 'applied', '/shop', 'order', 'ü ''x'' \\', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', 'another', 'another', NULL),
('8', 'sql', 'sha256:raw:72246c02ec5a209b75cbf0fd1e4f61893786de0fc096e591661c096fd5f8ae2b', 'dead', 'identity', '2', '["first\\nerror","it''s the second"]', NULL, '2026-12-26 04:42:58.916150', NULL, 'orders', '', '0', NULL, 'identity', '/shop', 'order', 'ü ''x'' \\', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', x'7b226964223a226964656e74697479227d00ff', x'6964656e7469747900', NULL),
('9', 'sql', 'sha256:raw:404b742b24dacf08af9db0e97cde172f04d2917c201a0edd56e83a78d1805a0f', 'dead', 'undecodable', '2', '["first\\nerror","it''s the second"]', NULL, '2026-12-26 04:42:58.918849', NULL, 'orders', '', '0', NULL, 'undecodable', '/shop', 'order', 'ü ''x'' \\', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', x'7b226964223a22756e6465636f6461626c65227d00ff', x'756e6465636f6461626c6500', NULL),
('10', 'sql', '/shop crash', 'dead', 'crash', '2', '["first\\nerror","it''s the second"]', NULL, '2026-12-26 04:42:58.920814', NULL, 'orders', '', '0', NULL, 'crash', '/shop', 'order', 'ü ''x'' \\', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', x'7b226964223a226372617368227d00ff', NULL, x'0123b45d4dd54ebff7b2c0a5299af6c092'),
('11', 'sql', '/shop boundary', 'dead', 'boundary', '2', '["first\\nerror","it''s the second"]', NULL, '2026-12-26 04:42:58.922314', NULL, 'orders', '', '0', NULL, 'boundary', '/shop', 'order', 'ü ''x'' \\', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', x'7b226964223a22626f756e64617279227d00ff', NULL, x'01e82de216b8fe86646d5ba9537fecbf5a'),
('12', 'sql', '/shop beyond-window', 'dead', 'beyond-window', '2', '["first\\nerror","it''s the second"]', NULL, '2026-12-26 04:42:58.923551', NULL, 'orders', '', '0', NULL, 'beyond-window', '/shop', 'order', 'ü ''x'' \\', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', x'7b226964223a226265796f6e642d77696e646f77227d00ff', NULL, x'012c393a63bf20801a5a2548df6f66d8d6'),
('13', 'sql', '/shop replayed', 'parked', 'replayed', '0', '[]', '2026-12-26 04:42:58.933244', '2026-12-26 04:42:58.930389', NULL, 'orders', '', '0', NULL, 'replayed', '/shop', 'order', 'ü ''x'' \\', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', 'mended', NULL, x'0148f5f9f630182f7f2858d18a69faf729');

INSERT INTO `yekbar_results` (`consumer_name`, `message_id`, `result`) VALUES
('sql', '/shop applied', 'result of applied'),
('sql', '/shop renamed', 'result of renamed'),
('sql-pruned', '/shop old', 'result of old');

INSERT INTO `yekbar_attempts` (`consumer_name`, `message_id`, `failed`, `crashed`, `errors`, `started_at`, `start_until`, `changed_at`) VALUES
('sql', '/shop crashed', '0', '0', '[]', '2026-12-26 04:42:58.973487', '2026-12-26 04:42:58.973488', '2026-12-26 04:42:58.973487'),
('sql', '/shop failing', '2', '0', '["it''s full","still\\nfull"]', NULL, NULL, '2026-12-26 04:42:58.969599'),
('sql', '/shop running', '0', '0', '[]', '2026-12-26 04:42:58.976558', '2126-12-02 04:42:58.976558', '2026-12-26 04:42:58.976558');

INSERT INTO `yekbar_consumers` (`consumer_name`, `subscription`, `first_seen`, `renamed_to`, `watermark`, `watermark_called_at`, `published_watermark`, `published_at`, `prunable_watermark`, `prune_after`, `paused`, `paused_by`, `paused_reason`, `paused_at`) VALUES
('sql', 'nats ORDERS/sql', '2026-12-26 04:42:58.798700', NULL, NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, NULL),
('sql-former', NULL, '2026-12-26 04:42:58.800476', 'sql', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, NULL),
('sql-paused', NULL, '2026-12-26 04:42:58.957633', NULL, NULL, NULL, NULL, NULL, NULL, NULL, '1', 'ada', 'the warehouse''s list', '2026-12-26 04:42:58.958649'),
('sql-pruned', NULL, '2026-12-26 04:42:59.014616', NULL, '2026-12-26 04:42:59.025526', '2026-12-26 04:42:59.025526', '2026-12-26 04:42:59.025526', '2026-12-26 04:42:59.025526', NULL, NULL, '0', NULL, NULL, NULL);

INSERT INTO `yekbar_positions` (`consumer_name`, `partition_name`, `position`, `saved_at`) VALUES
('sql', 'ORDERS/0', '41', '2026-12-26 04:42:58.977468'),
('sql', 'ORDERS/1', '42', '2026-12-26 04:42:58.977468');

INSERT INTO `yekbar_audit_log` (`id`, `acted_at`, `actor`, `reason`, `action`, `consumer_name`, `message_id`, `detail`) VALUES
('1', '2026-12-26 04:42:58.934364', 'ada', 'the warehouse''s list', 'replay', 'sql', '/shop replayed', x'7b226964223a227265706c61796564227d00ff'),
('2', '2026-12-26 04:42:58.944137', 'ada', 'the warehouse''s list', 'discard', 'sql', '/shop discarded', x'7b227374617465223a2264656164222c22726561736f6e223a227065726d616e656e74222c226572726f7273223a5b2266697273745c6e6572726f72222c226974277320746865207365636f6e64225d2c22617474656d707473223a322c226f726465726564223a66616c73652c22706f736974696f6e223a31342c2268656c645f6174223a22323032362d31322d32365430343a34323a35382e3933363536355a222c22746f706963223a226f7264657273222c226f72646572696e675f6b6579223a22222c226964223a22646973636172646564222c22736f75726365223a222f73686f70222c2274797065223a226f72646572222c227375626a656374223a22c3bc20277827205c5c222c2274696d65223a22323032362d31322d30315430393a33303a30302e3030303030355a222c2268656164657273223a225b5b5c2274726163655c222c5c226261736536343a5951442f5c225d2c5b5c2274726163655c222c5c22625c225d5d222c2266696e6765727072696e74223a2241566d73744530663076376f572f53446d4d3361634a593d222c227061796c6f61645f6279746573223a32302c227261775f6279746573223a6e756c6c7d0a7b226964223a22646973636172646564227d00ff'),
('3', '2026-12-26 04:42:58.949483', 'ada', 'the warehouse''s list', 'due', 'sql', '/shop parked', NULL),
('4', '2026-12-26 04:42:58.956578', 'ada', 'the warehouse''s list', 'forget', 'sql', '/shop forgotten', NULL),
('5', '2026-12-26 04:42:58.963271', 'ada', 'the warehouse''s list', 'pause', 'sql-paused', '', NULL),
('6', '2026-12-26 04:42:58.964113', 'ada', 'the warehouse''s list', 'rewind', 'sql', '', x'3700');

INSERT INTO `yekbar_outbox_messages` (`position`, `lane`, `state`, `key_hash`, `attempts`, `errors`, `due_at`, `added_at`, `sent_at`, `topic`, `ordering_key`, `event_id`, `event_source`, `event_type`, `event_subject`, `event_time`, `headers`, `payload`) VALUES
('1', '63', 'sent', NULL, '0', '[]', NULL, '2026-12-26 04:42:59.027951', '2026-12-26 04:42:59.052082', 'sql', '', 'sql kept', '/shop', 'order', 'ü ''x'' \\', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', x'7b226964223a2273716c206b657074227d00ff'),
('2', '17', 'held', x'11e2941d9899bd5de7c3f6f9c2b03b29', '1', '["refused"]', NULL, '2026-12-26 04:42:59.027951', NULL, 'sql', 'sql h', 'sql held-1', '/shop', 'order', 'ü ''x'' \\', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', x'7b226964223a2273716c2068656c642d31227d00ff'),
('3', '17', 'waiting', x'11e2941d9899bd5de7c3f6f9c2b03b29', '0', '[]', NULL, '2026-12-26 04:42:59.027951', NULL, 'sql', 'sql h', 'sql held-2', '/shop', 'order', 'ü ''x'' \\', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', x'7b226964223a2273716c2068656c642d32227d00ff'),
('4', '39', 'dead', x'672b52024b9f14885cdc9d07b1042102', '1', '["too large"]', NULL, '2026-12-26 04:42:59.027951', NULL, 'sql', 'sql d', 'sql dead-1', '/shop', 'order', 'ü ''x'' \\', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', x'7b226964223a2273716c20646561642d31227d00ff'),
('5', '39', 'waiting', x'672b52024b9f14885cdc9d07b1042102', '0', '[]', NULL, '2026-12-26 04:42:59.027951', NULL, 'sql', 'sql d', 'sql dead-2', '/shop', 'order', 'ü ''x'' \\', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', x'7b226964223a2273716c20646561642d32227d00ff'),
('6', '17', 'dead', NULL, '1', '["no route"]', NULL, '2026-12-26 04:42:59.027951', NULL, 'sql', '', 'sql given-up', '/shop', 'order', 'ü ''x'' \\', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', x'7b226964223a2273716c20676976656e2d7570227d00ff'),
('7', '23', 'waiting', x'9774c6bcc33ade671c536355313ff0d3', '0', '[]', NULL, '2026-12-26 04:42:59.028942', NULL, 'sql', 'sql k', 'sql first', '/shop', 'order', 'ü ''x'' \\', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', x'7b226964223a2273716c206669727374227d00ff'),
('8', '23', 'waiting', x'9774c6bcc33ade671c536355313ff0d3', '0', '[]', NULL, '2026-12-26 04:42:59.028942', NULL, 'sql', 'sql k', 'sql second', '/shop', 'order', 'ü ''x'' \\', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', x'7b226964223a2273716c207365636f6e64227d00ff'),
('9', '53', 'waiting', NULL, '0', '[]', NULL, '2026-12-26 04:42:59.028942', NULL, 'sql', '', 'sql single', '/shop', 'order', 'ü ''x'' \\', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', x'7b226964223a2273716c2073696e676c65227d00ff'),
('10', '23', 'waiting', x'9774c6bcc33ade671c536355313ff0d3', '0', '[]', NULL, '2026-12-26 04:42:59.030029', NULL, 'sql', 'sql k', 'sql third', '/shop', 'order', 'ü ''x'' \\', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', x'7b226964223a2273716c207468697264227d00ff'),
('11', '37', 'scheduled', NULL, '0', '[]', '2026-12-26 04:43:00.031259', '2026-12-26 04:42:59.033510', NULL, 'sql', '', 'sql due', '/shop', 'order', 'ü ''x'' \\', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', x'7b226964223a2273716c20647565227d00ff'),
('12', '0', 'scheduled', NULL, '0', '[]', '2200-01-01 00:00:00.000000', '2026-12-26 04:42:59.036012', NULL, 'sql', '', 'sql later', '/shop', 'order', 'ü ''x'' \\', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', x'7b226964223a2273716c206c61746572227d00ff');

INSERT INTO `yekbar_outbox_keys` (`key_hash`, `lane`, `due_at`, `allowed`, `released`, `dead`) VALUES
(x'11e2941d9899bd5de7c3f6f9c2b03b29', '17', '2026-12-26 04:42:59.057248', '2', '0', '0'),
(x'672b52024b9f14885cdc9d07b1042102', '39', NULL, '4', '0', '1');

DELETE FROM `yekbar_outbox_lanes`;

INSERT INTO `yekbar_outbox_lanes` (`lane`, `token`, `owner`, `leased_until`) VALUES
('0', '2', 'killed', '2026-12-26 04:43:00.075689'),
('1', '2', 'killed', '2026-12-26 04:43:00.075689'),
('2', '2', 'killed', '2026-12-26 04:43:00.075689'),
('3', '2', 'killed', '2026-12-26 04:43:00.075689'),
('4', '2', 'killed', '2026-12-26 04:43:00.075689'),
('5', '2', 'killed', '2026-12-26 04:43:00.075689'),
('6', '2', 'killed', '2026-12-26 04:43:00.075689'),
('7', '2', 'killed', '2026-12-26 04:43:00.075689'),
('8', '2', 'killed', '2026-12-26 04:43:00.075689'),
('9', '2', 'killed', '2026-12-26 04:43:00.075689'),
('10', '2', 'killed', '2026-12-26 04:43:00.075689'),
('11', '2', 'killed', '2026-12-26 04:43:00.075689'),
('12', '2', 'killed', '2026-12-26 04:43:00.075689'),
('13', '2', 'killed', '2026-12-26 04:43:00.075689'),
('14', '2', 'killed', '2026-12-26 04:43:00.075689'),
('15', '2', 'killed', '2026-12-26 04:43:00.075689'),
('16', '2', 'killed', '2026-12-26 04:43:00.075689'),
('17', '2', 'killed', '2026-12-26 04:43:00.075689'),
('18', '2', 'killed', '2026-12-26 04:43:00.075689'),
('19', '2', 'killed', '2026-12-26 04:43:00.075689'),
('20', '2', 'killed', '2026-12-26 04:43:00.075689'),
('21', '2', 'killed', '2026-12-26 04:43:00.075689'),
('22', '2', 'killed', '2026-12-26 04:43:00.075689'),
('23', '2', 'killed', '2026-12-26 04:43:00.075689'),
('24', '2', 'killed', '2026-12-26 04:43:00.075689'),
('25', '2', 'killed', '2026-12-26 04:43:00.075689'),
('26', '2', 'killed', '2026-12-26 04:43:00.075689'),
('27', '2', 'killed', '2026-12-26 04:43:00.075689'),
('28', '2', 'killed', '2026-12-26 04:43:00.075689'),
('29', '2', 'killed', '2026-12-26 04:43:00.075689'),
('30', '2', 'killed', '2026-12-26 04:43:00.075689'),
('31', '2', 'killed', '2026-12-26 04:43:00.075689'),
('32', '2', 'killed', '2026-12-26 04:43:00.075689'),
('33', '2', 'killed', '2026-12-26 04:43:00.075689'),
('34', '2', 'killed', '2026-12-26 04:43:00.075689'),
('35', '2', 'killed', '2026-12-26 04:43:00.075689'),
('36', '2', 'killed', '2026-12-26 04:43:00.075689'),
('37', '2', 'killed', '2026-12-26 04:43:00.075689'),
('38', '2', 'killed', '2026-12-26 04:43:00.075689'),
('39', '2', 'killed', '2026-12-26 04:43:00.075689'),
('40', '2', 'killed', '2026-12-26 04:43:00.075689'),
('41', '2', 'killed', '2026-12-26 04:43:00.075689'),
('42', '2', 'killed', '2026-12-26 04:43:00.075689'),
('43', '2', 'killed', '2026-12-26 04:43:00.075689'),
('44', '2', 'killed', '2026-12-26 04:43:00.075689'),
('45', '2', 'killed', '2026-12-26 04:43:00.075689'),
('46', '2', 'killed', '2026-12-26 04:43:00.075689'),
('47', '2', 'killed', '2026-12-26 04:43:00.075689'),
('48', '2', 'killed', '2026-12-26 04:43:00.075689'),
('49', '2', 'killed', '2026-12-26 04:43:00.075689'),
('50', '2', 'killed', '2026-12-26 04:43:00.075689'),
('51', '2', 'killed', '2026-12-26 04:43:00.075689'),
('52', '2', 'killed', '2026-12-26 04:43:00.075689'),
('53', '2', 'killed', '2026-12-26 04:43:00.075689'),
('54', '2', 'killed', '2026-12-26 04:43:00.075689'),
('55', '2', 'killed', '2026-12-26 04:43:00.075689'),
('56', '2', 'killed', '2026-12-26 04:43:00.075689'),
('57', '2', 'killed', '2026-12-26 04:43:00.075689'),
('58', '2', 'killed', '2026-12-26 04:43:00.075689'),
('59', '2', 'killed', '2026-12-26 04:43:00.075689'),
('60', '2', 'killed', '2026-12-26 04:43:00.075689'),
('61', '2', 'killed', '2026-12-26 04:43:00.075689'),
('62', '2', 'killed', '2026-12-26 04:43:00.075689'),
('63', '2', 'killed', '2026-12-26 04:43:00.075689');

INSERT INTO `yekbar_outbox_relays` (`relay`, `seen_until`) VALUES
('killed', '2026-12-26 04:43:00.073168');

DELETE FROM `yekbar_installation`;

INSERT INTO `yekbar_installation` (`only_row`, `id`) VALUES
('1', '5970ee783ad837dd8612b52f415dd440');

INSERT INTO `yekbar_queue_messages` (`position`, `queue`, `ordering_key`, `key_hash`, `event_id`, `event_source`, `event_type`, `event_subject`, `event_time`, `headers`, `payload`, `enqueued_at`, `due_at`, `deliveries`, `lease`, `acknowledged_at`) VALUES
('1', 'jobs', 'k', x'8254c329a92850f6d539dd376f4816ee', 'done', '/shop', 'order', 'ü ''x'' \\', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', x'7b226964223a22646f6e65227d00ff', '2026-12-26 04:42:59.066359', '2026-12-26 04:43:29.069684', '1', NULL, '2026-12-26 04:42:59.070513'),
('2', 'jobs', 'k', x'8254c329a92850f6d539dd376f4816ee', 'again', '/shop', 'order', 'ü ''x'' \\', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', x'7b226964223a22616761696e227d00ff', '2026-12-26 04:42:59.066359', '2026-12-26 04:42:59.071620', '1', NULL, NULL),
('3', 'jobs', 'k', x'8254c329a92850f6d539dd376f4816ee', 'job-1', '/shop', 'order', 'ü ''x'' \\', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', x'7b226964223a226a6f622d31227d00ff', '2026-12-26 04:42:59.066359', '2026-12-26 04:42:59.066359', '0', NULL, NULL),
('4', 'jobs', 'k', x'8254c329a92850f6d539dd376f4816ee', 'job-2', '/shop', 'order', 'ü ''x'' \\', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', x'7b226964223a226a6f622d32227d00ff', '2026-12-26 04:42:59.066359', '2026-12-26 04:42:59.066359', '0', NULL, NULL);
