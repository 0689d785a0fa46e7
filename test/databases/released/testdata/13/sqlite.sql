-- The version of these tables, and the oldest release's that can use them.
CREATE TABLE "main"."yekbar_schema_version" (
  only_row       INTEGER NOT NULL DEFAULT 1 PRIMARY KEY CHECK (only_row = 1),
  version        INTEGER NOT NULL,
  min_compatible INTEGER NOT NULL,
  migrated_at    TEXT    NOT NULL DEFAULT (strftime('%Y-%m-%dT%H:%M:%fZ', 'now'))
) STRICT;

-- One row a message and consumer: the claim. STRICT keeps one ID from standing
-- as text and as bytes; without a rowid the primary key is the table, and NULL
-- is refused. It has no other index, which each claim would have to write: who
-- prunes walks the primary key.
CREATE TABLE "main"."yekbar_processed_messages" (
  consumer_name TEXT NOT NULL COLLATE BINARY,
  message_id    TEXT NOT NULL COLLATE BINARY,
  state         TEXT NOT NULL COLLATE BINARY CHECK (state IN ('applied', 'parked', 'dead')),
  fingerprint   BLOB,
  processed_at  TEXT NOT NULL DEFAULT (strftime('%Y-%m-%dT%H:%M:%fZ', 'now')),
  PRIMARY KEY (consumer_name, message_id)
) STRICT, WITHOUT ROWID;

-- What handlers returned, for repeats.
CREATE TABLE "main"."yekbar_results" (
  consumer_name TEXT NOT NULL COLLATE BINARY,
  message_id    TEXT NOT NULL COLLATE BINARY,
  result        BLOB NOT NULL,
  PRIMARY KEY (consumer_name, message_id)
) STRICT;

-- Messages taken over from the broker, whole. Text that no text column can
-- hold stands as base64:…; headers are a JSON array of [name, value], errors
-- one of strings, newest last. event_time is the producer's, as RFC 3339;
-- other times are UTC in the same form as the defaults here. position is the
-- order of taking over. owner is a token of who last leased a parked message
-- until due_at. key_hash stands for the ordering key, of any length, in the
-- index: the first 16 bytes of its SHA-256.
CREATE TABLE "main"."yekbar_held_messages" (
  position      INTEGER PRIMARY KEY,
  consumer_name TEXT NOT NULL COLLATE BINARY,
  message_id    TEXT NOT NULL COLLATE BINARY,
  state         TEXT NOT NULL COLLATE BINARY CHECK (state IN ('parked', 'dead')),
  reason        TEXT NOT NULL,
  attempts      INTEGER NOT NULL,
  errors        TEXT NOT NULL,
  due_at        TEXT,
  held_at       TEXT NOT NULL DEFAULT (strftime('%Y-%m-%dT%H:%M:%fZ', 'now')),
  owner         TEXT,
  topic         TEXT NOT NULL,
  ordering_key  TEXT NOT NULL,
  ordered       INTEGER NOT NULL DEFAULT 0 CHECK (ordered IN (0, 1)),
  key_hash      BLOB,
  event_id      TEXT NOT NULL,
  event_source  TEXT NOT NULL,
  event_type    TEXT NOT NULL,
  event_subject TEXT NOT NULL,
  event_time    TEXT,
  headers       TEXT NOT NULL,
  payload       BLOB,
  raw           BLOB,
  fingerprint   BLOB,
  UNIQUE (consumer_name, message_id),
  CHECK (state <> 'parked' OR due_at IS NOT NULL),
  CHECK (NOT ordered OR key_hash IS NOT NULL)
) STRICT;

-- Parked messages by when they are due.
CREATE INDEX "main"."yekbar_held_messages_due" ON "yekbar_held_messages" (consumer_name, due_at) WHERE state = 'parked';

-- The order of each key.
CREATE INDEX "main"."yekbar_held_messages_order" ON "yekbar_held_messages" (consumer_name, key_hash, position) WHERE ordered;

-- Messages that failed, or whose handling began and had no end; start_until is
-- up to when a start may still end. errors is as in held_messages.
CREATE TABLE "main"."yekbar_attempts" (
  consumer_name TEXT NOT NULL COLLATE BINARY,
  message_id    TEXT NOT NULL COLLATE BINARY,
  failed        INTEGER NOT NULL DEFAULT 0,
  crashed       INTEGER NOT NULL DEFAULT 0,
  errors        TEXT NOT NULL DEFAULT '[]',
  started_at    TEXT,
  start_until   TEXT,
  changed_at    TEXT NOT NULL DEFAULT (strftime('%Y-%m-%dT%H:%M:%fZ', 'now')),
  PRIMARY KEY (consumer_name, message_id)
) STRICT;

-- The consumers, and the names they had (renamed_to). watermark is up to when
-- claims may be gone; published_watermark comes of age a minute after
-- published_at, then it is prunable_watermark: claims before that are deleted.
-- prune_after is the message_id up to which the walk through the claims has come.
CREATE TABLE "main"."yekbar_consumers" (
  consumer_name       TEXT NOT NULL COLLATE BINARY PRIMARY KEY,
  subscription        TEXT,
  first_seen          TEXT NOT NULL DEFAULT (strftime('%Y-%m-%dT%H:%M:%fZ', 'now')),
  renamed_to          TEXT,
  watermark           TEXT,
  watermark_called_at TEXT,
  published_watermark TEXT,
  published_at        TEXT,
  prunable_watermark  TEXT,
  prune_after         TEXT,
  paused              INTEGER NOT NULL DEFAULT 0 CHECK (paused IN (0, 1)),
  paused_by           TEXT,
  paused_reason       TEXT,
  paused_at           TEXT
) STRICT;

-- How far each consumer has acknowledged, by the broker's partitions.
CREATE TABLE "main"."yekbar_positions" (
  consumer_name  TEXT NOT NULL COLLATE BINARY,
  partition_name TEXT NOT NULL COLLATE BINARY,
  position       TEXT NOT NULL,
  saved_at       TEXT NOT NULL DEFAULT (strftime('%Y-%m-%dT%H:%M:%fZ', 'now')),
  PRIMARY KEY (consumer_name, partition_name)
) STRICT;

-- What people did. Text is as in held_messages.
CREATE TABLE "main"."yekbar_audit_log" (
  id            INTEGER PRIMARY KEY,
  acted_at      TEXT NOT NULL DEFAULT (strftime('%Y-%m-%dT%H:%M:%fZ', 'now')),
  actor         TEXT NOT NULL,
  reason        TEXT NOT NULL,
  action        TEXT NOT NULL,
  consumer_name TEXT NOT NULL COLLATE BINARY,
  message_id    TEXT NOT NULL COLLATE BINARY,
  detail        BLOB
) STRICT;

CREATE INDEX "main"."yekbar_audit_log_consumer" ON "yekbar_audit_log" (consumer_name, id);

INSERT INTO "main"."yekbar_schema_version" (version, min_compatible) VALUES (1, 1);

-- Messages for the queues of the package sqlbroker. Text, headers, times and
-- key_hash are as in held_messages. A message may be delivered when due_at is
-- past; until then lease, a token, says who has it, and deliveries counts how
-- often it was leased. What was acknowledged is deleted, or kept for a while,
-- with acknowledged_at. AUTOINCREMENT never uses a position twice.
CREATE TABLE "main"."yekbar_queue_messages" (
  position        INTEGER PRIMARY KEY AUTOINCREMENT,
  queue           TEXT NOT NULL COLLATE BINARY,
  ordering_key    TEXT NOT NULL,
  key_hash        BLOB,
  event_id        TEXT NOT NULL,
  event_source    TEXT NOT NULL,
  event_type      TEXT NOT NULL,
  event_subject   TEXT NOT NULL,
  event_time      TEXT,
  headers         TEXT NOT NULL,
  payload         BLOB NOT NULL,
  enqueued_at     TEXT NOT NULL DEFAULT (strftime('%Y-%m-%dT%H:%M:%fZ', 'now')),
  due_at          TEXT NOT NULL DEFAULT (strftime('%Y-%m-%dT%H:%M:%fZ', 'now')),
  deliveries      INTEGER NOT NULL DEFAULT 0,
  lease           TEXT,
  acknowledged_at TEXT
) STRICT;

-- What is to be delivered, in its order.
CREATE INDEX "main"."yekbar_queue_messages_pending" ON "yekbar_queue_messages" (queue, position) WHERE acknowledged_at IS NULL;

-- The order of each key.
CREATE INDEX "main"."yekbar_queue_messages_order" ON "yekbar_queue_messages" (queue, key_hash, position) WHERE acknowledged_at IS NULL AND key_hash IS NOT NULL;

-- What is kept, by when it was acknowledged.
CREATE INDEX "main"."yekbar_queue_messages_kept" ON "yekbar_queue_messages" (queue, acknowledged_at) WHERE acknowledged_at IS NOT NULL;

UPDATE "main"."yekbar_schema_version" SET version = 2, migrated_at = strftime('%Y-%m-%dT%H:%M:%fZ', 'now');

-- A random ID of these tables: messages that handlers add derive theirs from it.
CREATE TABLE "main"."yekbar_installation" (
  only_row INTEGER NOT NULL DEFAULT 1 PRIMARY KEY CHECK (only_row = 1),
  id       TEXT NOT NULL
) STRICT;

INSERT INTO "main"."yekbar_installation" (id) VALUES (lower(hex(randomblob(16))));

-- Messages to send. Text, headers, errors, times and key_hash are as in
-- held_messages. A row's state says what becomes of it: waiting ones are sent, in the order of
-- their positions, but for those whose key is in outbox_keys: there they wait
-- for a held one, which failed. Scheduled ones wait for due_at. What was sent is
-- deleted, or kept for a while with sent_at. lane is a hash of the key: a relay
-- sends the lanes that it leases. AUTOINCREMENT never uses a position
-- twice.
CREATE TABLE "main"."yekbar_outbox_messages" (
  position      INTEGER PRIMARY KEY AUTOINCREMENT,
  lane          INTEGER NOT NULL,
  state         TEXT NOT NULL,
  key_hash      BLOB,
  attempts      INTEGER NOT NULL DEFAULT 0,
  errors        TEXT NOT NULL DEFAULT '[]',
  due_at        TEXT,
  added_at      TEXT NOT NULL DEFAULT (strftime('%Y-%m-%dT%H:%M:%fZ', 'now')),
  sent_at       TEXT,
  topic         TEXT NOT NULL,
  ordering_key  TEXT NOT NULL,
  event_id      TEXT NOT NULL,
  event_source  TEXT NOT NULL,
  event_type    TEXT NOT NULL,
  event_subject TEXT NOT NULL,
  event_time    TEXT,
  headers       TEXT NOT NULL,
  payload       BLOB
) STRICT;

-- Each state has an index of its own, so that none is walked through for another.
CREATE INDEX "main"."yekbar_outbox_messages_waiting" ON "yekbar_outbox_messages" (position) WHERE state = 'waiting';

CREATE INDEX "main"."yekbar_outbox_messages_key" ON "yekbar_outbox_messages" (key_hash, state, position) WHERE key_hash IS NOT NULL;

CREATE INDEX "main"."yekbar_outbox_messages_holding" ON "yekbar_outbox_messages" (key_hash, position) WHERE state = 'dead';

CREATE INDEX "main"."yekbar_outbox_messages_scheduled" ON "yekbar_outbox_messages" (due_at) WHERE state = 'scheduled';

CREATE INDEX "main"."yekbar_outbox_messages_dead" ON "yekbar_outbox_messages" (position) WHERE state = 'dead';

CREATE INDEX "main"."yekbar_outbox_messages_sent" ON "yekbar_outbox_messages" (sent_at) WHERE state = 'sent';

-- The ordering keys that wait, until due_at (NULL: for a person). Their rows up
-- to the position allowed may be sent. released: the row there is gone, and the
-- others go on; dead: but none behind a dead one.
CREATE TABLE "main"."yekbar_outbox_keys" (
  key_hash BLOB NOT NULL PRIMARY KEY,
  lane     INTEGER NOT NULL,
  due_at   TEXT,
  allowed  INTEGER NOT NULL DEFAULT 0,
  released INTEGER NOT NULL DEFAULT 0,
  dead     INTEGER NOT NULL DEFAULT 0
) STRICT, WITHOUT ROWID;

-- Who sends what. token grows when a lane changes hands: the fencing token.
CREATE TABLE "main"."yekbar_outbox_lanes" (
  lane         INTEGER NOT NULL PRIMARY KEY,
  token        INTEGER NOT NULL DEFAULT 0,
  owner        TEXT,
  leased_until TEXT
) STRICT, WITHOUT ROWID;

INSERT INTO "main"."yekbar_outbox_lanes" (lane)
WITH RECURSIVE n (i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 63) SELECT i FROM n;

-- The relays, and until when each is taken to run.
CREATE TABLE "main"."yekbar_outbox_relays" (
  relay      TEXT NOT NULL PRIMARY KEY,
  seen_until TEXT NOT NULL
) STRICT, WITHOUT ROWID;

UPDATE "main"."yekbar_schema_version" SET version = 3, migrated_at = strftime('%Y-%m-%dT%H:%M:%fZ', 'now');

-- Calls to other systems that effects have begun. An effect is a parked message
-- (held_messages) that asks for a call. calls counts the calls that have begun, and
-- undone is how many of them, from the first on, certainly did nothing. begun_at is
-- when the first of the others began, called_at is when the last one began. answer
-- is what the destination answered, if the change that follows is not committed
-- yet. call_key replaces the idempotency key of the message.
CREATE TABLE "main"."yekbar_effect_calls" (
  consumer_name TEXT NOT NULL COLLATE BINARY,
  message_id    TEXT NOT NULL COLLATE BINARY,
  calls         INTEGER NOT NULL DEFAULT 0,
  undone        INTEGER NOT NULL DEFAULT 0,
  begun_at      TEXT,
  called_at     TEXT,
  answer        BLOB,
  call_key      TEXT,
  PRIMARY KEY (consumer_name, message_id)
) STRICT;

UPDATE "main"."yekbar_schema_version" SET version = 4, migrated_at = strftime('%Y-%m-%dT%H:%M:%fZ', 'now');

-- Dead messages, in the order in which they were held.
CREATE INDEX "main"."yekbar_held_messages_dead" ON "yekbar_held_messages" (consumer_name, position) WHERE state = 'dead';

-- The history of one message.
CREATE INDEX "main"."yekbar_audit_log_message" ON "yekbar_audit_log" (consumer_name, message_id, id);

-- The discarded messages, among the many entries of replays.
CREATE INDEX "main"."yekbar_audit_log_action" ON "yekbar_audit_log" (consumer_name, action, id);

-- The history of a replay: batch names a replay of many messages. Only its first
-- entry has batch_end, the highest position that the batch may replay. errors, attempts,
-- held_at and held_as are what the held message had; held_as was its reason.
ALTER TABLE "main"."yekbar_audit_log" ADD COLUMN batch TEXT;

ALTER TABLE "main"."yekbar_audit_log" ADD COLUMN batch_end INTEGER;

ALTER TABLE "main"."yekbar_audit_log" ADD COLUMN errors TEXT;

ALTER TABLE "main"."yekbar_audit_log" ADD COLUMN attempts INTEGER;

ALTER TABLE "main"."yekbar_audit_log" ADD COLUMN held_at TEXT;

ALTER TABLE "main"."yekbar_audit_log" ADD COLUMN held_as TEXT;

CREATE INDEX "main"."yekbar_audit_log_batch" ON "yekbar_audit_log" (batch) WHERE batch IS NOT NULL;

CREATE INDEX "main"."yekbar_audit_log_batches" ON "yekbar_audit_log" (id) WHERE batch_end IS NOT NULL;

-- What each worker, relay and HTTP handler did in one minute. The writer repeats
-- its row with the minute's totals; seen_at is up to when they count. width is 1, or
-- 10 in a row for ten minutes. state_at is when the state began. lag_ms is the last
-- lag, or NULL if that is unknown. Text is as in held_messages.
CREATE TABLE "main"."yekbar_worker_minutes" (
  width         INTEGER NOT NULL,
  minute        TEXT NOT NULL,
  consumer_name TEXT NOT NULL COLLATE BINARY,
  worker        TEXT NOT NULL COLLATE BINARY,
  kind          TEXT NOT NULL,
  release_name  TEXT NOT NULL,
  host          TEXT NOT NULL,
  state         TEXT NOT NULL,
  problems      TEXT NOT NULL,
  topics        TEXT NOT NULL,
  started_at    TEXT NOT NULL,
  state_at      TEXT NOT NULL,
  seen_at       TEXT NOT NULL,
  applied       INTEGER NOT NULL DEFAULT 0,
  duplicates    INTEGER NOT NULL DEFAULT 0,
  failed        INTEGER NOT NULL DEFAULT 0,
  died          INTEGER NOT NULL DEFAULT 0,
  lag_ms        INTEGER,
  max_lag_ms    INTEGER NOT NULL DEFAULT 0,
  PRIMARY KEY (width, minute, consumer_name, worker)
) STRICT, WITHOUT ROWID;

-- Which message caused which: name is the topic or the effect of message_id, and
-- cause_id is the message that cause_consumer handled, if any. The hashes stand for
-- the two IDs in the indexes, without scope and source. outbox_position is where a
-- message was added to outbox_messages. Old rows have the lowest positions, so that
-- added_at needs no index.
CREATE TABLE "main"."yekbar_message_links" (
  position        INTEGER PRIMARY KEY,
  id_hash         BLOB NOT NULL,
  cause_hash      BLOB,
  kind            TEXT NOT NULL,
  name            TEXT NOT NULL,
  message_id      TEXT NOT NULL,
  cause_consumer  TEXT NOT NULL,
  cause_id        TEXT NOT NULL,
  outbox_position INTEGER,
  added_at        TEXT NOT NULL DEFAULT (strftime('%Y-%m-%dT%H:%M:%fZ', 'now'))
) STRICT;

CREATE INDEX "main"."yekbar_message_links_id" ON "yekbar_message_links" (id_hash);

CREATE INDEX "main"."yekbar_message_links_cause" ON "yekbar_message_links" (cause_hash) WHERE cause_hash IS NOT NULL;

UPDATE "main"."yekbar_schema_version" SET version = 5, migrated_at = strftime('%Y-%m-%dT%H:%M:%fZ', 'now');

-- The highest version of each entity, for consumers with Config.Entity. If is_time is
-- set, version is in nanoseconds since 1970. message_id is the message that raised it.
-- It has no other index, which each message would have to write.
CREATE TABLE "main"."yekbar_entity_versions" (
  consumer_name TEXT NOT NULL,
  entity        TEXT NOT NULL,
  version       INTEGER NOT NULL,
  is_time       INTEGER NOT NULL,
  message_id    TEXT NOT NULL,
  raised_at     TEXT NOT NULL,
  PRIMARY KEY (consumer_name, entity)
) STRICT, WITHOUT ROWID;

-- The rate limit of each effect, in microseconds since 1970 by the database's clock.
-- last_us is the latest turn that a call got, at least interval_us after the one before.
-- No call begins before paused_until_us.
CREATE TABLE "main"."yekbar_effect_rates" (
  consumer_name   TEXT NOT NULL,
  last_us         INTEGER NOT NULL DEFAULT 0,
  interval_us     INTEGER NOT NULL DEFAULT 0,
  paused_until_us INTEGER NOT NULL DEFAULT 0,
  PRIMARY KEY (consumer_name)
) STRICT, WITHOUT ROWID;

UPDATE "main"."yekbar_schema_version" SET version = 6, migrated_at = strftime('%Y-%m-%dT%H:%M:%fZ', 'now');

-- What a consumer keeps from one start to the next, as JSON: a part of its configuration,
-- an import, and a loss of claims. NULL accepts any worker.
ALTER TABLE "main"."yekbar_consumers" ADD COLUMN settings TEXT;

-- The warnings of the row's writer, as a list in which each text is followed by its cure.
-- setup has the settings that running processes compare with each other, as JSON.
ALTER TABLE "main"."yekbar_worker_minutes" ADD COLUMN warnings TEXT;

ALTER TABLE "main"."yekbar_worker_minutes" ADD COLUMN setup TEXT;

UPDATE "main"."yekbar_schema_version" SET version = 7, migrated_at = strftime('%Y-%m-%dT%H:%M:%fZ', 'now');

-- Version 8 changes only PostgreSQL.
UPDATE "main"."yekbar_schema_version" SET version = 8, migrated_at = strftime('%Y-%m-%dT%H:%M:%fZ', 'now');

-- Version 9 changes only PostgreSQL.
UPDATE "main"."yekbar_schema_version" SET version = 9, migrated_at = strftime('%Y-%m-%dT%H:%M:%fZ', 'now');

-- Version 10 changes only PostgreSQL.
UPDATE "main"."yekbar_schema_version" SET version = 10, migrated_at = strftime('%Y-%m-%dT%H:%M:%fZ', 'now');

-- The watermark with which the latest pass through the claims began. Workers begin the next
-- pass when the watermark has moved on by a thirtieth of the retention. NULL lets them begin.
ALTER TABLE "main"."yekbar_consumers" ADD COLUMN pass_watermark TEXT;

UPDATE "main"."yekbar_schema_version" SET version = 11, migrated_at = strftime('%Y-%m-%dT%H:%M:%fZ', 'now');

-- Hashes of a message's type and origin, which tell it from another message with the same ID and
-- payload. NULL conflicts with nothing. No row is rewritten.
ALTER TABLE "main"."yekbar_processed_messages" ADD COLUMN envelope BLOB;

UPDATE "main"."yekbar_schema_version" SET version = 12, migrated_at = strftime('%Y-%m-%dT%H:%M:%fZ', 'now');

-- Version 13 changes only PostgreSQL.
UPDATE "main"."yekbar_schema_version" SET version = 13, migrated_at = strftime('%Y-%m-%dT%H:%M:%fZ', 'now');

INSERT INTO "main"."yekbar_processed_messages" ("consumer_name", "message_id", "state", "fingerprint", "processed_at", "envelope") VALUES
('sql', '/shop applied', 'applied', X'0157DC937A9E1AA8BD027A1BA8FE3C0489', '2027-01-09T23:28:44.928Z', X'3EEB7E96'),
('sql', '/shop attempts', 'dead', X'013C2EB39417C28B40E92632430C26AF2E', '2027-01-09T23:28:44.947Z', X'3EEB7E96'),
('sql', '/shop beyond-window', 'dead', X'012C393A63BF20801A5A2548DF6F66D8D6', '2027-01-09T23:28:44.956Z', X'3EEB7E96'),
('sql', '/shop boundary', 'dead', X'01E82DE216B8FE86646D5BA9537FECBF5A', '2027-01-09T23:28:44.955Z', X'3EEB7E96'),
('sql', '/shop crash', 'dead', X'0123B45D4DD54EBFF7B2C0A5299AF6C092', '2027-01-09T23:28:44.953Z', X'3EEB7E96'),
('sql', '/shop discarded', 'dead', X'0159ACB44D1FD2FEE85BF48398CDDA7096', '2027-01-09T23:28:44.961Z', X'3EEB7E96'),
('sql', '/shop key-1', 'parked', X'015016920924A8AA385B14EF138316B436', '2027-01-09T23:28:44.945Z', X'3EEB7E96'),
('sql', '/shop key-2', 'parked', X'0179F4D34B584EAFC8963673A8BBCF7E3C', '2027-01-09T23:28:44.946Z', X'3EEB7E96'),
('sql', '/shop parked', 'parked', X'01E973AFEF55BAFE9DAD46E01411901C6A', '2027-01-09T23:28:44.942Z', X'3EEB7E96'),
('sql', '/shop parked-later', 'parked', X'01900EA0511D128CDCFD1AEC3EC92CDE61', '2027-01-09T23:28:44.944Z', X'3EEB7E96'),
('sql', '/shop permanent', 'dead', X'011609116F9374CC771D5B82105CD2AE3D', '2027-01-09T23:28:44.948Z', X'3EEB7E96'),
('sql', '/shop renamed', 'applied', X'01922A1CF67FB45C3A78498F92D549BA84', '2027-01-09T23:28:44.902Z', X'3EEB7E96'),
('sql', '/shop replayed', 'parked', X'0148F5F9F630182F7F2858D18A69FAF729', '2027-01-09T23:28:44.957Z', X'3EEB7E96'),
('sql', 'sha256:raw:404b742b24dacf08af9db0e97cde172f04d2917c201a0edd56e83a78d1805a0f', 'dead', NULL, '2027-01-09T23:28:44.952Z', NULL),
('sql', 'sha256:raw:4591b4788a0b852f4569270a48afbc116ba1b3a543d33ada2ec94bd1bc238167', 'dead', NULL, '2027-01-09T23:28:44.950Z', NULL),
('sql', 'sha256:raw:72246c02ec5a209b75cbf0fd1e4f61893786de0fc096e591661c096fd5f8ae2b', 'dead', NULL, '2027-01-09T23:28:44.951Z', NULL),
('sql-addresses', 'sql-moved-7', 'applied', X'01A05E4B185F78C935552346C9AFE06DBC', '2027-01-09T23:28:45.040Z', NULL),
('sql-letters', 'letter-7', 'parked', X'01266AA5886067FBBC1A3A39FE432FC5BB', '2027-01-09T23:28:45.041Z', NULL),
('sql-pruned', '/shop old', 'applied', X'01DD8C124A1D107564997E5680E8C362B8', '2027-01-09T23:28:44.992Z', X'3EEB7E96'),
('sql-reminder', 'cancelled', 'parked', NULL, '2027-01-09T23:28:44.706Z', NULL),
('sql-reminder', 'due', 'parked', NULL, '2027-01-09T23:28:44.638Z', NULL),
('sql-reminder', 'fired', 'applied', NULL, '2027-01-09T23:28:42.876Z', NULL),
('sql-reminder', 'moved', 'parked', NULL, '2027-01-09T23:28:44.672Z', NULL),
('sql-reminder', 'waiting', 'parked', NULL, '2027-01-09T23:28:44.740Z', NULL),
('sql-wallet', 'first', 'dead', X'01E3B0C44298FC1C149AFBF4C8996FB924', '2027-01-09T23:28:44.773Z', X'83C874D3'),
('sql-wallet', 'second', 'parked', X'01E3B0C44298FC1C149AFBF4C8996FB924', '2027-01-09T23:28:44.803Z', X'C3B9FB78'),
('sql-wallet', 'set-1', 'applied', X'01E3B0C44298FC1C149AFBF4C8996FB924', '2027-01-09T23:28:42.856Z', X'4574F396'),
('sql-wallet', 'set-2', 'applied', X'01E3B0C44298FC1C149AFBF4C8996FB924', '2027-01-09T23:28:44.637Z', X'4574F396'),
('sql-wallet', 'set-3', 'applied', X'01E3B0C44298FC1C149AFBF4C8996FB924', '2027-01-09T23:28:44.671Z', X'7AB5853C'),
('sql-wallet', 'set-4', 'applied', X'01E3B0C44298FC1C149AFBF4C8996FB924', '2027-01-09T23:28:44.706Z', X'7AB5853C'),
('sql-wallet', 'set-5', 'applied', X'01E3B0C44298FC1C149AFBF4C8996FB924', '2027-01-09T23:28:44.739Z', X'7AB5853C');

INSERT INTO "main"."yekbar_held_messages" ("position", "consumer_name", "message_id", "state", "reason", "attempts", "errors", "due_at", "held_at", "owner", "topic", "ordering_key", "ordered", "key_hash", "event_id", "event_source", "event_type", "event_subject", "event_time", "headers", "payload", "raw", "fingerprint") VALUES
(1, 'sql-reminder', 'due', 'parked', 'timer', 0, '[]', '2027-01-09T23:28:44.642Z', '2027-01-09T23:28:44.642Z', NULL, '', 'due', 0, NULL, 'baca9356-42af-8222-ada0-609222378ad8', '', '', '', '2027-01-09T23:28:44.638116161Z', '[["Yekbar-Timer-Set-At","2027-01-09T23:28:44.638116161Z"],["Yekbar-Timer-Consumer","sql-wallet"],["Yekbar-Timer-Key","due"]]', X'7365742D32', NULL, NULL),
(2, 'sql-reminder', 'moved', 'parked', 'timer', 0, '[]', '2126-12-16T23:28:44.673Z', '2126-12-16T23:28:44.673Z', NULL, '', 'moved', 0, NULL, '46754ad9-2ca2-8a68-8d0f-71e3de939611', '', '', '', '2126-12-16T23:28:44.672151593Z', '[["Yekbar-Timer-Set-At","2027-01-09T23:28:44.672151593Z"],["Yekbar-Timer-Consumer","sql-wallet"],["Yekbar-Timer-Key","moved"]]', X'7365742D33', NULL, NULL),
(3, 'sql-reminder', 'cancelled', 'parked', 'timer', 0, '[]', '2126-12-16T23:28:44.707Z', '2126-12-16T23:28:44.707Z', NULL, '', 'cancelled', 0, NULL, 'c4899d2d-027e-8801-95c9-4a047beeed2a', '', '', '', '2126-12-16T23:28:44.706589969Z', '[["Yekbar-Timer-Set-At","2027-01-09T23:28:44.706589969Z"],["Yekbar-Timer-Consumer","sql-wallet"],["Yekbar-Timer-Key","cancelled"]]', X'7365742D34', NULL, NULL),
(4, 'sql-reminder', 'waiting', 'parked', 'timer', 0, '[]', '2126-12-16T23:28:44.741Z', '2126-12-16T23:28:44.741Z', NULL, '', 'waiting', 0, NULL, 'e3837bc4-34f6-8904-ae21-ffecd0d9e827', '', '', '', '2126-12-16T23:28:44.740116245Z', '[["Yekbar-Timer-Set-At","2027-01-09T23:28:44.740116245Z"],["Yekbar-Timer-Consumer","sql-wallet"],["Yekbar-Timer-Key","waiting"]]', X'7365742D35', NULL, NULL),
(5, 'sql-wallet', 'first', 'dead', 'permanent', 1, '["yekbar: consumer \"sql-wallet\": message \"first\": the account is closed [2027-01-09T23:28:44.770Z, release \"v1\"]"]', NULL, '2027-01-09T23:28:44.773Z', NULL, 'sql-wallet', 'account', 1, X'9AF211329B2FC82E5EFE906062C73008', 'first', '', 'refused', 'customer-42', NULL, '[]', NULL, NULL, X'01E3B0C44298FC1C149AFBF4C8996FB924'),
(6, 'sql-wallet', 'second', 'parked', 'behind-key', 0, '[]', '2027-01-09T23:28:44.803Z', '2027-01-09T23:28:44.803Z', NULL, 'sql-wallet', 'account', 1, X'9AF211329B2FC82E5EFE906062C73008', 'second', '', 'deposit', 'customer-42', NULL, '[]', NULL, NULL, X'01E3B0C44298FC1C149AFBF4C8996FB924'),
(7, 'sql', '/shop parked', 'parked', 'delayed', 2, '["first\nerror","it''s the second"]', '2027-01-09T23:28:44.964Z', '2027-01-09T23:28:44.943Z', NULL, 'orders', '', 0, NULL, 'parked', '/shop', 'order', 'ü ''x'' \', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', X'7B226964223A227061726B6564227D00FF', NULL, X'01E973AFEF55BAFE9DAD46E01411901C6A'),
(8, 'sql', '/shop parked-later', 'parked', 'delayed', 2, '["first\nerror","it''s the second"]', '2126-12-16T23:28:44.944Z', '2027-01-09T23:28:44.944Z', NULL, 'orders', '', 0, NULL, 'parked-later', '/shop', 'order', 'ü ''x'' \', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', X'7B226964223A227061726B65642D6C61746572227D00FF', NULL, X'01900EA0511D128CDCFD1AEC3EC92CDE61'),
(9, 'sql', '/shop key-1', 'parked', 'delayed', 2, '["first\nerror","it''s the second"]', '2027-01-09T23:28:44.945Z', '2027-01-09T23:28:44.945Z', NULL, 'orders', 'k', 1, X'8254C329A92850F6D539DD376F4816EE', 'key-1', '/shop', 'order', 'ü ''x'' \', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', X'7B226964223A226B65792D31227D00FF', NULL, X'015016920924A8AA385B14EF138316B436'),
(10, 'sql', '/shop key-2', 'parked', 'behind-key', 2, '["first\nerror","it''s the second"]', '2027-01-09T23:28:44.947Z', '2027-01-09T23:28:44.947Z', NULL, 'orders', 'k', 1, X'8254C329A92850F6D539DD376F4816EE', 'key-2', '/shop', 'order', 'ü ''x'' \', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', X'7B226964223A226B65792D32227D00FF', NULL, X'0179F4D34B584EAFC8963673A8BBCF7E3C'),
(11, 'sql', '/shop attempts', 'dead', 'attempts', 2, '["first\nerror","it''s the second"]', NULL, '2027-01-09T23:28:44.948Z', NULL, 'orders', '', 0, NULL, 'attempts', '/shop', 'order', 'ü ''x'' \', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', X'7B226964223A22617474656D707473227D00FF', NULL, X'013C2EB39417C28B40E92632430C26AF2E'),
(12, 'sql', '/shop permanent', 'dead', 'permanent', 2, '["first\nerror","it''s the second"]', NULL, '2027-01-09T23:28:44.949Z', NULL, 'orders', '', 0, NULL, 'permanent', '/shop', 'order', 'ü ''x'' \', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', X'7B226964223A227065726D616E656E74227D00FF', NULL, X'011609116F9374CC771D5B82105CD2AE3D'),
(13, 'sql', 'sha256:raw:4591b4788a0b852f4569270a48afbc116ba1b3a543d33ada2ec94bd1bc238167', 'dead', 'conflict', 2, '["first\nerror","it''s the second"]', NULL, '2027-01-09T23:28:44.950Z', NULL, 'orders', '', 0, NULL, 'applied', '/shop', 'order', 'ü ''x'' \', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', X'616E6F74686572', X'616E6F74686572', NULL),
(14, 'sql', 'sha256:raw:72246c02ec5a209b75cbf0fd1e4f61893786de0fc096e591661c096fd5f8ae2b', 'dead', 'identity', 2, '["first\nerror","it''s the second"]', NULL, '2027-01-09T23:28:44.951Z', NULL, 'orders', '', 0, NULL, 'identity', '/shop', 'order', 'ü ''x'' \', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', X'7B226964223A226964656E74697479227D00FF', X'6964656E7469747900', NULL),
(15, 'sql', 'sha256:raw:404b742b24dacf08af9db0e97cde172f04d2917c201a0edd56e83a78d1805a0f', 'dead', 'undecodable', 2, '["first\nerror","it''s the second"]', NULL, '2027-01-09T23:28:44.952Z', NULL, 'orders', '', 0, NULL, 'undecodable', '/shop', 'order', 'ü ''x'' \', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', X'7B226964223A22756E6465636F6461626C65227D00FF', X'756E6465636F6461626C6500', NULL),
(16, 'sql', '/shop crash', 'dead', 'crash', 2, '["first\nerror","it''s the second"]', NULL, '2027-01-09T23:28:44.953Z', NULL, 'orders', '', 0, NULL, 'crash', '/shop', 'order', 'ü ''x'' \', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', X'7B226964223A226372617368227D00FF', NULL, X'0123B45D4DD54EBFF7B2C0A5299AF6C092'),
(17, 'sql', '/shop boundary', 'dead', 'boundary', 2, '["first\nerror","it''s the second"]', NULL, '2027-01-09T23:28:44.955Z', NULL, 'orders', '', 0, NULL, 'boundary', '/shop', 'order', 'ü ''x'' \', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', X'7B226964223A22626F756E64617279227D00FF', NULL, X'01E82DE216B8FE86646D5BA9537FECBF5A'),
(18, 'sql', '/shop beyond-window', 'dead', 'beyond-window', 2, '["first\nerror","it''s the second"]', NULL, '2027-01-09T23:28:44.956Z', NULL, 'orders', '', 0, NULL, 'beyond-window', '/shop', 'order', 'ü ''x'' \', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', X'7B226964223A226265796F6E642D77696E646F77227D00FF', NULL, X'012C393A63BF20801A5A2548DF6F66D8D6'),
(19, 'sql', '/shop replayed', 'parked', 'replayed', 0, '[]', '2027-01-09T23:28:44.959Z', '2027-01-09T23:28:44.958Z', NULL, 'orders', '', 0, NULL, 'replayed', '/shop', 'order', 'ü ''x'' \', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', X'6D656E646564', NULL, X'0148F5F9F630182F7F2858D18A69FAF729'),
(20, 'sql-letters', 'letter-7', 'parked', 'planned', 0, '[]', '2027-01-09T23:28:45.041Z', '2027-01-09T23:28:45.041Z', NULL, '', '', 0, NULL, 'letter-7', '', '', '', NULL, '[["content-type","application/json"],["Idempotency-Key","42c12d85-fcb5-85aa-aa3a-c4da970358a1"]]', X'223722', NULL, X'01266AA5886067FBBC1A3A39FE432FC5BB');

INSERT INTO "main"."yekbar_results" ("consumer_name", "message_id", "result") VALUES
('sql', '/shop applied', X'726573756C74206F66206170706C696564'),
('sql', '/shop renamed', X'726573756C74206F662072656E616D6564'),
('sql-pruned', '/shop old', X'726573756C74206F66206F6C64');

INSERT INTO "main"."yekbar_attempts" ("consumer_name", "message_id", "failed", "crashed", "errors", "started_at", "start_until", "changed_at") VALUES
('sql', '/shop crashed', 0, 0, '[]', '2027-01-09T23:28:44.972Z', '2027-01-09T23:28:44.972Z', '2027-01-09T23:28:44.972Z'),
('sql', '/shop failing', 2, 0, '["it''s full","still\nfull"]', NULL, NULL, '2027-01-09T23:28:44.971Z'),
('sql', '/shop running', 0, 0, '[]', '2027-01-09T23:28:44.974Z', '2126-12-16T23:28:44.974Z', '2027-01-09T23:28:44.974Z');

INSERT INTO "main"."yekbar_consumers" ("consumer_name", "subscription", "first_seen", "renamed_to", "watermark", "watermark_called_at", "published_watermark", "published_at", "prunable_watermark", "prune_after", "paused", "paused_by", "paused_reason", "paused_at", "settings", "pass_watermark") VALUES
('sql', 'nats ORDERS/sql', '2027-01-09T23:28:44.906Z', NULL, NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, NULL, NULL, NULL),
('sql-configured', NULL, '2027-01-09T23:28:45.057Z', NULL, NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, NULL, '{"scope":"topic","own_id":true,"entity":true,"rate":true,"retention":3153600000000000000,"changed":{"Scope":"2026-12-01T09:30:00Z"},"confirmed_at":"2026-12-01T09:30:00Z","import":{"with_source":true,"without_source":true,"mismatch":"it has a scope"},"sql_scope":"own","queues":["1f","2e"],"queues_at":"2026-12-01T09:30:00Z","lost_at":"2026-12-01T09:30:00Z","lost_after":"3d","recovered_at":"2026-12-01T09:30:00Z"}', NULL),
('sql-former', NULL, '2027-01-09T23:28:44.906Z', 'sql', NULL, NULL, NULL, NULL, NULL, NULL, 1, 'yekbar', 'the consumer was renamed: stop the workers that use this name', NULL, NULL, NULL),
('sql-paused', NULL, '2027-01-09T23:28:44.968Z', NULL, NULL, NULL, NULL, NULL, NULL, NULL, 1, 'ada', 'the warehouse''s list', '2027-01-09T23:28:44.968Z', NULL, NULL),
('sql-pruned', NULL, '2027-01-09T23:28:45.001Z', NULL, '2027-01-09T23:28:45.010Z', '2027-01-09T23:28:45.010Z', '2027-01-09T23:28:45.010Z', '2027-01-09T23:28:45.010Z', NULL, NULL, 0, NULL, NULL, NULL, NULL, NULL),
('sql-reminder', 'timers', '2027-01-09T23:28:42.817Z', NULL, NULL, '2027-01-09T23:28:42.824Z', NULL, NULL, NULL, NULL, 1, 'ada', 'the warehouse''s list', '2027-01-09T23:28:42.947Z', '{"scope":"none","retention":2592000000000000,"id_from":"the transport","program":"github.com/yekbar-go/yekbar/test/databases/released.test"}', NULL),
('sql-wallet', NULL, '2027-01-09T23:28:42.810Z', NULL, NULL, '2027-01-09T23:28:42.824Z', NULL, NULL, NULL, NULL, 0, NULL, NULL, NULL, '{"scope":"none","retention":2592000000000000,"id_from":"the transport","program":"github.com/yekbar-go/yekbar/test/databases/released.test","queues":["94827f43e8b1ea3521d497c7"],"queues_at":"2027-01-09T23:28:42.835Z"}', NULL);

INSERT INTO "main"."yekbar_positions" ("consumer_name", "partition_name", "position", "saved_at") VALUES
('sql', 'ORDERS/0', '41', '2027-01-09T23:28:44.976Z'),
('sql', 'ORDERS/1', '42', '2027-01-09T23:28:44.976Z'),
('sql-wallet', 'sql-wallet', '7', '2027-01-09T23:28:44.873Z');

INSERT INTO "main"."yekbar_audit_log" ("id", "acted_at", "actor", "reason", "action", "consumer_name", "message_id", "detail", "batch", "batch_end", "errors", "attempts", "held_at", "held_as") VALUES
(1, '2027-01-09T23:28:42.949Z', 'ada', 'the warehouse''s list', 'pause', 'sql-reminder', '', NULL, NULL, NULL, NULL, NULL, NULL, NULL),
(2, '2027-01-09T23:28:44.959Z', 'ada', 'the warehouse''s list', 'correct', 'sql', '/shop replayed', X'6D656E646564', NULL, NULL, '["first\nerror","it''s the second"]', 2, '2027-01-09T23:28:44.958Z', 'permanent'),
(3, '2027-01-09T23:28:44.959Z', 'ada', 'the warehouse''s list', 'replay', 'sql', '/shop replayed', X'7B226964223A227265706C61796564227D00FF', NULL, NULL, '["first\nerror","it''s the second"]', 2, '2027-01-09T23:28:44.958Z', 'permanent'),
(4, '2027-01-09T23:28:44.963Z', 'ada', 'the warehouse''s list', 'discard', 'sql', '/shop discarded', X'7B227374617465223A2264656164222C22726561736F6E223A227065726D616E656E74222C226572726F7273223A5B2266697273745C6E6572726F72222C226974277320746865207365636F6E64225D2C22617474656D707473223A322C226F726465726564223A66616C73652C22706F736974696F6E223A32302C2268656C645F6174223A22323032372D30312D30395432333A32383A34342E3936315A222C22746F706963223A226F7264657273222C226F72646572696E675F6B6579223A22222C226964223A22646973636172646564222C22736F75726365223A222F73686F70222C2274797065223A226F72646572222C227375626A656374223A22C3BC20277827205C5C222C2274696D65223A22323032362D31322D30315430393A33303A30302E3030303030355A222C2268656164657273223A225B5B5C2274726163655C222C5C226261736536343A5951442F5C225D2C5B5C2274726163655C222C5C22625C225D5D222C2266696E6765727072696E74223A2241566D73744530663076376F572F53446D4D3361634A593D222C227061796C6F61645F6279746573223A32302C227261775F6279746573223A6E756C6C7D0A7B226964223A22646973636172646564227D00FF', NULL, NULL, '["first\nerror","it''s the second"]', 2, '2027-01-09T23:28:44.961Z', 'permanent'),
(5, '2027-01-09T23:28:44.964Z', 'ada', 'the warehouse''s list', 'due', 'sql', '/shop parked', NULL, NULL, NULL, NULL, NULL, NULL, NULL),
(6, '2027-01-09T23:28:44.967Z', 'ada', 'the warehouse''s list', 'forget', 'sql', '/shop forgotten', NULL, NULL, NULL, NULL, NULL, NULL, NULL),
(7, '2027-01-09T23:28:44.968Z', 'ada', 'the warehouse''s list', 'pause', 'sql-paused', '', NULL, NULL, NULL, NULL, NULL, NULL, NULL),
(8, '2027-01-09T23:28:44.969Z', 'ada', 'the warehouse''s list', 'rewind', 'sql', '', X'3700', NULL, NULL, NULL, NULL, NULL, NULL);

INSERT INTO "main"."yekbar_outbox_messages" ("position", "lane", "state", "key_hash", "attempts", "errors", "due_at", "added_at", "sent_at", "topic", "ordering_key", "event_id", "event_source", "event_type", "event_subject", "event_time", "headers", "payload") VALUES
(1, 63, 'sent', NULL, 0, '[]', NULL, '2027-01-09T23:28:45.012Z', '2027-01-09T23:28:45.019Z', 'sql', '', 'sql kept', '/shop', 'order', 'ü ''x'' \', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', X'7B226964223A2273716C206B657074227D00FF'),
(2, 17, 'held', X'11E2941D9899BD5DE7C3F6F9C2B03B29', 1, '["refused"]', NULL, '2027-01-09T23:28:45.012Z', NULL, 'sql', 'sql h', 'sql held-1', '/shop', 'order', 'ü ''x'' \', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', X'7B226964223A2273716C2068656C642D31227D00FF'),
(3, 17, 'waiting', X'11E2941D9899BD5DE7C3F6F9C2B03B29', 0, '[]', NULL, '2027-01-09T23:28:45.012Z', NULL, 'sql', 'sql h', 'sql held-2', '/shop', 'order', 'ü ''x'' \', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', X'7B226964223A2273716C2068656C642D32227D00FF'),
(4, 39, 'dead', X'672B52024B9F14885CDC9D07B1042102', 1, '["too large"]', NULL, '2027-01-09T23:28:45.012Z', NULL, 'sql', 'sql d', 'sql dead-1', '/shop', 'order', 'ü ''x'' \', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', X'7B226964223A2273716C20646561642D31227D00FF'),
(5, 39, 'waiting', X'672B52024B9F14885CDC9D07B1042102', 0, '[]', NULL, '2027-01-09T23:28:45.012Z', NULL, 'sql', 'sql d', 'sql dead-2', '/shop', 'order', 'ü ''x'' \', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', X'7B226964223A2273716C20646561642D32227D00FF'),
(6, 17, 'dead', NULL, 1, '["no route"]', NULL, '2027-01-09T23:28:45.012Z', NULL, 'sql', '', 'sql given-up', '/shop', 'order', 'ü ''x'' \', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', X'7B226964223A2273716C20676976656E2D7570227D00FF'),
(7, 23, 'waiting', X'9774C6BCC33ADE671C536355313FF0D3', 0, '[]', NULL, '2027-01-09T23:28:45.012Z', NULL, 'sql', 'sql k', 'sql first', '/shop', 'order', 'ü ''x'' \', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', X'7B226964223A2273716C206669727374227D00FF'),
(8, 23, 'waiting', X'9774C6BCC33ADE671C536355313FF0D3', 0, '[]', NULL, '2027-01-09T23:28:45.012Z', NULL, 'sql', 'sql k', 'sql second', '/shop', 'order', 'ü ''x'' \', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', X'7B226964223A2273716C207365636F6E64227D00FF'),
(9, 53, 'waiting', NULL, 0, '[]', NULL, '2027-01-09T23:28:45.012Z', NULL, 'sql', '', 'sql single', '/shop', 'order', 'ü ''x'' \', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', X'7B226964223A2273716C2073696E676C65227D00FF'),
(10, 23, 'waiting', X'9774C6BCC33ADE671C536355313FF0D3', 0, '[]', NULL, '2027-01-09T23:28:45.012Z', NULL, 'sql', 'sql k', 'sql third', '/shop', 'order', 'ü ''x'' \', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', X'7B226964223A2273716C207468697264227D00FF'),
(11, 37, 'scheduled', NULL, 0, '[]', '2027-01-09T23:28:46.012Z', '2027-01-09T23:28:45.012Z', NULL, 'sql', '', 'sql due', '/shop', 'order', 'ü ''x'' \', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', X'7B226964223A2273716C20647565227D00FF'),
(12, 0, 'scheduled', NULL, 0, '[]', '2200-01-01T00:00:00.000Z', '2027-01-09T23:28:45.013Z', NULL, 'sql', '', 'sql later', '/shop', 'order', 'ü ''x'' \', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', X'7B226964223A2273716C206C61746572227D00FF');

INSERT INTO "main"."yekbar_outbox_keys" ("key_hash", "lane", "due_at", "allowed", "released", "dead") VALUES
(X'11E2941D9899BD5DE7C3F6F9C2B03B29', 17, '2027-01-09T23:28:45.021Z', 2, 0, 0),
(X'672B52024B9F14885CDC9D07B1042102', 39, NULL, 4, 0, 1);

DELETE FROM "main"."yekbar_outbox_lanes";

INSERT INTO "main"."yekbar_outbox_lanes" ("lane", "token", "owner", "leased_until") VALUES
(0, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(1, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(2, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(3, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(4, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(5, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(6, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(7, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(8, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(9, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(10, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(11, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(12, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(13, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(14, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(15, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(16, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(17, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(18, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(19, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(20, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(21, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(22, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(23, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(24, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(25, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(26, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(27, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(28, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(29, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(30, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(31, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(32, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(33, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(34, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(35, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(36, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(37, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(38, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(39, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(40, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(41, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(42, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(43, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(44, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(45, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(46, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(47, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(48, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(49, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(50, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(51, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(52, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(53, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(54, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(55, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(56, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(57, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(58, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(59, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(60, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(61, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(62, 2, 'killed', '2027-01-09T23:28:46.080Z'),
(63, 2, 'killed', '2027-01-09T23:28:46.080Z');

INSERT INTO "main"."yekbar_outbox_relays" ("relay", "seen_until") VALUES
('killed', '2027-01-09T23:28:46.079Z');

INSERT INTO "main"."yekbar_effect_calls" ("consumer_name", "message_id", "calls", "undone", "begun_at", "called_at", "answer", "call_key") VALUES
('sql-letters', 'letter-7', 1, 0, '2027-01-09T23:28:45.044Z', '2027-01-09T23:28:45.044Z', NULL, NULL);

INSERT INTO "main"."yekbar_worker_minutes" ("width", "minute", "consumer_name", "worker", "kind", "release_name", "host", "state", "problems", "topics", "started_at", "state_at", "seen_at", "applied", "duplicates", "failed", "died", "lag_ms", "max_lag_ms", "warnings", "setup") VALUES
(1, '2026-12-01T09:30:00.000Z', 'sql', 'w', '', '', '', '', '[]', '[]', '2026-12-01T09:30:00.000Z', '2026-12-01T09:30:00.000Z', '2026-12-01T09:30:00.000Z', 12, 0, 0, 0, NULL, 0, '[]', ''),
(1, '2026-12-01T09:30:00.000Z', 'sql-configured', 'w', '', '', '', '', '[]', '[]', '2026-12-01T09:30:00.000Z', '2026-12-01T09:30:00.000Z', '2026-12-01T09:30:00.000Z', 0, 0, 0, 0, NULL, 0, '["it''s slow","add\na worker"]', '{"scope":"topic"}'),
(1, '2027-01-09T23:28:00.000Z', 'sql-reminder', 'wu7i2hmwx3nr', 'worker', 'v1', 'vm', 'stopped', '[]', '[]', '2027-01-09T23:28:42.845Z', '2027-01-09T23:28:44.866Z', '2027-01-09T23:28:44.866Z', 1, 0, 0, 0, NULL, 5, '[]', '{"shared":{"Entity":"off","GoOn":"off","Order":"unordered","OrderingKey":"off","Retention":"720h0m0s"},"checks_conflicts":true,"process":8866}'),
(1, '2027-01-09T23:28:00.000Z', 'sql-wallet', 'wnpcvsdotkxj', 'worker', 'v1', 'vm', 'stopped', '[]', '["sql-wallet"]', '2027-01-09T23:28:42.848Z', '2027-01-09T23:28:44.875Z', '2027-01-09T23:28:44.875Z', 5, 0, 0, 1, NULL, 0, '[]', '{"shared":{"Entity":"off","GoOn":"off","Order":"unordered","OrderingKey":"off","Retention":"720h0m0s"},"checks_conflicts":true,"process":8866}'),
(10, '2027-01-09T23:20:00.000Z', 'sql-reminder', 'wu7i2hmwx3nr', 'worker', 'v1', 'vm', 'stopped', '[]', '[]', '2027-01-09T23:28:42.845Z', '2027-01-09T23:28:44.866Z', '2027-01-09T23:28:44.866Z', 1, 0, 0, 0, NULL, 5, '[]', '{"shared":{"Entity":"off","GoOn":"off","Order":"unordered","OrderingKey":"off","Retention":"720h0m0s"},"checks_conflicts":true,"process":8866}'),
(10, '2027-01-09T23:20:00.000Z', 'sql-wallet', 'wnpcvsdotkxj', 'worker', 'v1', 'vm', 'stopped', '[]', '["sql-wallet"]', '2027-01-09T23:28:42.848Z', '2027-01-09T23:28:44.875Z', '2027-01-09T23:28:44.875Z', 5, 0, 0, 1, NULL, 0, '[]', '{"shared":{"Entity":"off","GoOn":"off","Order":"unordered","OrderingKey":"off","Retention":"720h0m0s"},"checks_conflicts":true,"process":8866}');

INSERT INTO "main"."yekbar_message_links" ("position", "id_hash", "cause_hash", "kind", "name", "message_id", "cause_consumer", "cause_id", "outbox_position", "added_at") VALUES
(1, X'A2E63484D3FC69D25121BAB716508F1E', X'492976104430A82E1FB5D24AAB942470', 'claim-key', 'sql-wallet', 'set-1', '', '', NULL, '2027-01-09T23:28:42.857Z'),
(2, X'723F70FB4B440AF5CC0BD5C1D2D2E827', X'492976104430A82E1FB5D24AAB942470', 'claim-key', 'sql-wallet', 'set-1', '', '', NULL, '2027-01-09T23:28:42.857Z'),
(3, X'271CCAF914BE3BF18C89EB6CE7FB0FE6', X'9A98D0927404001C85C15B094F91ADEC', 'claim-key', 'sql-wallet', 'set-2', '', '', NULL, '2027-01-09T23:28:44.637Z'),
(4, X'723F70FB4B440AF5CC0BD5C1D2D2E827', X'9A98D0927404001C85C15B094F91ADEC', 'claim-key', 'sql-wallet', 'set-2', '', '', NULL, '2027-01-09T23:28:44.637Z'),
(5, X'EF11CBA29FC64B1AFB568A3F1A787F27', X'48822FFAF1921B08D6CBD75BC61BED77', 'claim-key', 'sql-wallet', 'set-3', '', '', NULL, '2027-01-09T23:28:44.671Z'),
(6, X'723F70FB4B440AF5CC0BD5C1D2D2E827', X'48822FFAF1921B08D6CBD75BC61BED77', 'claim-key', 'sql-wallet', 'set-3', '', '', NULL, '2027-01-09T23:28:44.671Z'),
(7, X'F8EBDB0B983018AD7D078F05BCF21BD4', X'90C9D5DE1911406E4E9E836F1E0C8BB0', 'claim-key', 'sql-wallet', 'set-4', '', '', NULL, '2027-01-09T23:28:44.706Z'),
(8, X'723F70FB4B440AF5CC0BD5C1D2D2E827', X'90C9D5DE1911406E4E9E836F1E0C8BB0', 'claim-key', 'sql-wallet', 'set-4', '', '', NULL, '2027-01-09T23:28:44.706Z'),
(9, X'02E7A7F089DCD381142EDBEB8A821E0A', X'91C77885518CCEA3779107C353665848', 'claim-key', 'sql-wallet', 'set-5', '', '', NULL, '2027-01-09T23:28:44.740Z'),
(10, X'723F70FB4B440AF5CC0BD5C1D2D2E827', X'91C77885518CCEA3779107C353665848', 'claim-key', 'sql-wallet', 'set-5', '', '', NULL, '2027-01-09T23:28:44.740Z'),
(11, X'D12577469A4B3F360BE90357B4C34D08', X'C7E025DC32E85FAF25375ABE222327F2', 'claim-key', 'sql-wallet', 'first', '', '', NULL, '2027-01-09T23:28:44.773Z'),
(12, X'723F70FB4B440AF5CC0BD5C1D2D2E827', X'C7E025DC32E85FAF25375ABE222327F2', 'claim-key', 'sql-wallet', 'first', '', '', NULL, '2027-01-09T23:28:44.773Z'),
(13, X'D12577469A4B3F360BE90357B4C34D08', X'7CA26FEC1395183DF4CB199BB0529B5E', 'claim-key', 'sql-wallet', 'second', '', '', NULL, '2027-01-09T23:28:44.803Z'),
(14, X'723F70FB4B440AF5CC0BD5C1D2D2E827', X'7CA26FEC1395183DF4CB199BB0529B5E', 'claim-key', 'sql-wallet', 'second', '', '', NULL, '2027-01-09T23:28:44.803Z'),
(15, X'E77EAC733356DB71906C68459C2F200C', X'8C6A19DEF828A3E108E19A1668701E58', 'effect', 'sql-letters', 'letter-7', 'sql-addresses', 'sql-moved-7', NULL, '2027-01-09T23:28:45.041Z');

INSERT INTO "main"."yekbar_entity_versions" ("consumer_name", "entity", "version", "is_time", "message_id", "raised_at") VALUES
('sql-addresses', '42', 7, 0, 'sql-moved-7', '2027-01-09T23:28:45.040Z');

INSERT INTO "main"."yekbar_effect_rates" ("consumer_name", "last_us", "interval_us", "paused_until_us") VALUES
('sql-letters', 1799537325046000, 3600000000, 0);

DELETE FROM "main"."yekbar_installation";

INSERT INTO "main"."yekbar_installation" ("only_row", "id") VALUES
(1, '8203342e8ab512a9d53121852a8752aa');

INSERT INTO "main"."yekbar_queue_messages" ("position", "queue", "ordering_key", "key_hash", "event_id", "event_source", "event_type", "event_subject", "event_time", "headers", "payload", "enqueued_at", "due_at", "deliveries", "lease", "acknowledged_at") VALUES
(1, 'jobs', 'k', X'8254C329A92850F6D539DD376F4816EE', 'done', '/shop', 'order', 'ü ''x'' \', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', X'7B226964223A22646F6E65227D00FF', '2027-01-09T23:28:45.070Z', '2027-01-09T23:29:15.073Z', 1, NULL, '2027-01-09T23:28:45.077Z'),
(2, 'jobs', 'k', X'8254C329A92850F6D539DD376F4816EE', 'again', '/shop', 'order', 'ü ''x'' \', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', X'7B226964223A22616761696E227D00FF', '2027-01-09T23:28:45.070Z', '2027-01-09T23:28:45.078Z', 1, NULL, NULL),
(3, 'jobs', 'k', X'8254C329A92850F6D539DD376F4816EE', 'job-1', '/shop', 'order', 'ü ''x'' \', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', X'7B226964223A226A6F622D31227D00FF', '2027-01-09T23:28:45.070Z', '2027-01-09T23:28:45.070Z', 0, NULL, NULL),
(4, 'jobs', 'k', X'8254C329A92850F6D539DD376F4816EE', 'job-2', '/shop', 'order', 'ü ''x'' \', '2026-12-01T09:30:00.000005Z', '[["trace","base64:YQD/"],["trace","b"]]', X'7B226964223A226A6F622D32227D00FF', '2027-01-09T23:28:45.070Z', '2027-01-09T23:28:45.070Z', 0, NULL, NULL);
