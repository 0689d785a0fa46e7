-- The version of these tables, and the oldest release's that can use them.
CREATE TABLE "main"."Shop1_schema_version" (
  only_row       INTEGER NOT NULL DEFAULT 1 PRIMARY KEY CHECK (only_row = 1),
  version        INTEGER NOT NULL,
  min_compatible INTEGER NOT NULL,
  migrated_at    TEXT    NOT NULL DEFAULT (strftime('%Y-%m-%dT%H:%M:%fZ', 'now'))
) STRICT;

-- One row a message and consumer: the claim. STRICT keeps one ID from standing
-- as text and as bytes; without a rowid the primary key is the table, and NULL
-- is refused. It has no other index, which each claim would have to write: who
-- prunes walks the primary key.
CREATE TABLE "main"."Shop1_processed_messages" (
  consumer_name TEXT NOT NULL COLLATE BINARY,
  message_id    TEXT NOT NULL COLLATE BINARY,
  state         TEXT NOT NULL COLLATE BINARY CHECK (state IN ('applied', 'parked', 'dead')),
  fingerprint   BLOB,
  processed_at  TEXT NOT NULL DEFAULT (strftime('%Y-%m-%dT%H:%M:%fZ', 'now')),
  PRIMARY KEY (consumer_name, message_id)
) STRICT, WITHOUT ROWID;

-- What handlers returned, for repeats.
CREATE TABLE "main"."Shop1_results" (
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
CREATE TABLE "main"."Shop1_held_messages" (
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
CREATE INDEX "main"."Shop1_held_messages_due" ON "Shop1_held_messages" (consumer_name, due_at) WHERE state = 'parked';

-- The order of each key.
CREATE INDEX "main"."Shop1_held_messages_order" ON "Shop1_held_messages" (consumer_name, key_hash, position) WHERE ordered;

-- Messages that failed, or whose handling began and had no end; start_until is
-- up to when a start may still end. errors is as in held_messages.
CREATE TABLE "main"."Shop1_attempts" (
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
CREATE TABLE "main"."Shop1_consumers" (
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
CREATE TABLE "main"."Shop1_positions" (
  consumer_name  TEXT NOT NULL COLLATE BINARY,
  partition_name TEXT NOT NULL COLLATE BINARY,
  position       TEXT NOT NULL,
  saved_at       TEXT NOT NULL DEFAULT (strftime('%Y-%m-%dT%H:%M:%fZ', 'now')),
  PRIMARY KEY (consumer_name, partition_name)
) STRICT;

-- What people did. Text is as in held_messages.
CREATE TABLE "main"."Shop1_audit_log" (
  id            INTEGER PRIMARY KEY,
  acted_at      TEXT NOT NULL DEFAULT (strftime('%Y-%m-%dT%H:%M:%fZ', 'now')),
  actor         TEXT NOT NULL,
  reason        TEXT NOT NULL,
  action        TEXT NOT NULL,
  consumer_name TEXT NOT NULL COLLATE BINARY,
  message_id    TEXT NOT NULL COLLATE BINARY,
  detail        BLOB
) STRICT;

CREATE INDEX "main"."Shop1_audit_log_consumer" ON "Shop1_audit_log" (consumer_name, id);

INSERT INTO "main"."Shop1_schema_version" (version, min_compatible) VALUES (1, 1);

-- Messages for the queues of the package sqlbroker. Text, headers, times and
-- key_hash are as in held_messages. A message may be delivered when due_at is
-- past; until then lease, a token, says who has it, and deliveries counts how
-- often it was leased. What was acknowledged is deleted, or kept for a while,
-- with acknowledged_at. AUTOINCREMENT never uses a position twice.
CREATE TABLE "main"."Shop1_queue_messages" (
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
CREATE INDEX "main"."Shop1_queue_messages_pending" ON "Shop1_queue_messages" (queue, position) WHERE acknowledged_at IS NULL;

-- The order of each key.
CREATE INDEX "main"."Shop1_queue_messages_order" ON "Shop1_queue_messages" (queue, key_hash, position) WHERE acknowledged_at IS NULL AND key_hash IS NOT NULL;

-- What is kept, by when it was acknowledged.
CREATE INDEX "main"."Shop1_queue_messages_kept" ON "Shop1_queue_messages" (queue, acknowledged_at) WHERE acknowledged_at IS NOT NULL;

UPDATE "main"."Shop1_schema_version" SET version = 2, migrated_at = strftime('%Y-%m-%dT%H:%M:%fZ', 'now');

-- A random ID of these tables: messages that handlers add derive theirs from it.
CREATE TABLE "main"."Shop1_installation" (
  only_row INTEGER NOT NULL DEFAULT 1 PRIMARY KEY CHECK (only_row = 1),
  id       TEXT NOT NULL
) STRICT;

INSERT INTO "main"."Shop1_installation" (id) VALUES (lower(hex(randomblob(16))));

-- Messages to send. Text, headers, errors, times and key_hash are as in
-- held_messages. A row's state says what becomes of it: waiting ones are sent, in the order of
-- their positions, but for those whose key is in outbox_keys: there they wait
-- for a held one, which failed. Scheduled ones wait for due_at. What was sent is
-- deleted, or kept for a while with sent_at. lane is a hash of the key: a relay
-- sends the lanes that it leases. AUTOINCREMENT never uses a position
-- twice.
CREATE TABLE "main"."Shop1_outbox_messages" (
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
CREATE INDEX "main"."Shop1_outbox_messages_waiting" ON "Shop1_outbox_messages" (position) WHERE state = 'waiting';

CREATE INDEX "main"."Shop1_outbox_messages_key" ON "Shop1_outbox_messages" (key_hash, state, position) WHERE key_hash IS NOT NULL;

CREATE INDEX "main"."Shop1_outbox_messages_holding" ON "Shop1_outbox_messages" (key_hash, position) WHERE state = 'dead';

CREATE INDEX "main"."Shop1_outbox_messages_scheduled" ON "Shop1_outbox_messages" (due_at) WHERE state = 'scheduled';

CREATE INDEX "main"."Shop1_outbox_messages_dead" ON "Shop1_outbox_messages" (position) WHERE state = 'dead';

CREATE INDEX "main"."Shop1_outbox_messages_sent" ON "Shop1_outbox_messages" (sent_at) WHERE state = 'sent';

-- The ordering keys that wait, until due_at (NULL: for a person). Their rows up
-- to the position allowed may be sent. released: the row there is gone, and the
-- others go on; dead: but none behind a dead one.
CREATE TABLE "main"."Shop1_outbox_keys" (
  key_hash BLOB NOT NULL PRIMARY KEY,
  lane     INTEGER NOT NULL,
  due_at   TEXT,
  allowed  INTEGER NOT NULL DEFAULT 0,
  released INTEGER NOT NULL DEFAULT 0,
  dead     INTEGER NOT NULL DEFAULT 0
) STRICT, WITHOUT ROWID;

-- Who sends what. token grows when a lane changes hands: the fencing token.
CREATE TABLE "main"."Shop1_outbox_lanes" (
  lane         INTEGER NOT NULL PRIMARY KEY,
  token        INTEGER NOT NULL DEFAULT 0,
  owner        TEXT,
  leased_until TEXT
) STRICT, WITHOUT ROWID;

INSERT INTO "main"."Shop1_outbox_lanes" (lane)
WITH RECURSIVE n (i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 63) SELECT i FROM n;

-- The relays, and until when each is taken to run.
CREATE TABLE "main"."Shop1_outbox_relays" (
  relay      TEXT NOT NULL PRIMARY KEY,
  seen_until TEXT NOT NULL
) STRICT, WITHOUT ROWID;

UPDATE "main"."Shop1_schema_version" SET version = 3, migrated_at = strftime('%Y-%m-%dT%H:%M:%fZ', 'now');

-- Calls to other systems that effects have begun. An effect is a parked message
-- (held_messages) that asks for a call. calls counts the calls that have begun, and
-- undone is how many of them, from the first on, certainly did nothing. begun_at is
-- when the first of the others began, called_at is when the last one began. answer
-- is what the destination answered, if the change that follows is not committed
-- yet. call_key replaces the idempotency key of the message.
CREATE TABLE "main"."Shop1_effect_calls" (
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

UPDATE "main"."Shop1_schema_version" SET version = 4, migrated_at = strftime('%Y-%m-%dT%H:%M:%fZ', 'now');

-- Dead messages, in the order in which they were held.
CREATE INDEX "main"."Shop1_held_messages_dead" ON "Shop1_held_messages" (consumer_name, position) WHERE state = 'dead';

-- The history of one message.
CREATE INDEX "main"."Shop1_audit_log_message" ON "Shop1_audit_log" (consumer_name, message_id, id);

-- The discarded messages, among the many entries of replays.
CREATE INDEX "main"."Shop1_audit_log_action" ON "Shop1_audit_log" (consumer_name, action, id);

-- The history of a replay: batch names a replay of many messages. Only its first
-- entry has batch_end, the highest position that the batch may replay. errors, attempts,
-- held_at and held_as are what the held message had; held_as was its reason.
ALTER TABLE "main"."Shop1_audit_log" ADD COLUMN batch TEXT;

ALTER TABLE "main"."Shop1_audit_log" ADD COLUMN batch_end INTEGER;

ALTER TABLE "main"."Shop1_audit_log" ADD COLUMN errors TEXT;

ALTER TABLE "main"."Shop1_audit_log" ADD COLUMN attempts INTEGER;

ALTER TABLE "main"."Shop1_audit_log" ADD COLUMN held_at TEXT;

ALTER TABLE "main"."Shop1_audit_log" ADD COLUMN held_as TEXT;

CREATE INDEX "main"."Shop1_audit_log_batch" ON "Shop1_audit_log" (batch) WHERE batch IS NOT NULL;

CREATE INDEX "main"."Shop1_audit_log_batches" ON "Shop1_audit_log" (id) WHERE batch_end IS NOT NULL;

-- What each worker, relay and HTTP handler did in one minute. The writer repeats
-- its row with the minute's totals; seen_at is up to when they count. width is 1, or
-- 10 in a row for ten minutes. state_at is when the state began. lag_ms is the last
-- lag, or NULL if that is unknown. Text is as in held_messages.
CREATE TABLE "main"."Shop1_worker_minutes" (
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
CREATE TABLE "main"."Shop1_message_links" (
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

CREATE INDEX "main"."Shop1_message_links_id" ON "Shop1_message_links" (id_hash);

CREATE INDEX "main"."Shop1_message_links_cause" ON "Shop1_message_links" (cause_hash) WHERE cause_hash IS NOT NULL;

UPDATE "main"."Shop1_schema_version" SET version = 5, migrated_at = strftime('%Y-%m-%dT%H:%M:%fZ', 'now');

-- The highest version of each entity, for consumers with Config.Entity. If is_time is
-- set, version is in nanoseconds since 1970. message_id is the message that raised it.
-- It has no other index, which each message would have to write.
CREATE TABLE "main"."Shop1_entity_versions" (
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
CREATE TABLE "main"."Shop1_effect_rates" (
  consumer_name   TEXT NOT NULL,
  last_us         INTEGER NOT NULL DEFAULT 0,
  interval_us     INTEGER NOT NULL DEFAULT 0,
  paused_until_us INTEGER NOT NULL DEFAULT 0,
  PRIMARY KEY (consumer_name)
) STRICT, WITHOUT ROWID;

UPDATE "main"."Shop1_schema_version" SET version = 6, migrated_at = strftime('%Y-%m-%dT%H:%M:%fZ', 'now');

-- What a consumer keeps from one start to the next, as JSON: a part of its configuration,
-- an import, and a loss of claims. NULL accepts any worker.
ALTER TABLE "main"."Shop1_consumers" ADD COLUMN settings TEXT;

-- The warnings of the row's writer, as a list in which each text is followed by its cure.
-- setup has the settings that running processes compare with each other, as JSON.
ALTER TABLE "main"."Shop1_worker_minutes" ADD COLUMN warnings TEXT;

ALTER TABLE "main"."Shop1_worker_minutes" ADD COLUMN setup TEXT;

UPDATE "main"."Shop1_schema_version" SET version = 7, migrated_at = strftime('%Y-%m-%dT%H:%M:%fZ', 'now');

-- Version 8 changes only PostgreSQL.
UPDATE "main"."Shop1_schema_version" SET version = 8, migrated_at = strftime('%Y-%m-%dT%H:%M:%fZ', 'now');

-- Version 9 changes only PostgreSQL.
UPDATE "main"."Shop1_schema_version" SET version = 9, migrated_at = strftime('%Y-%m-%dT%H:%M:%fZ', 'now');

-- Version 10 changes only PostgreSQL.
UPDATE "main"."Shop1_schema_version" SET version = 10, migrated_at = strftime('%Y-%m-%dT%H:%M:%fZ', 'now');

-- The watermark with which the latest pass through the claims began. Workers begin the next
-- pass when the watermark has moved on by a thirtieth of the retention. NULL lets them begin.
ALTER TABLE "main"."Shop1_consumers" ADD COLUMN pass_watermark TEXT;

UPDATE "main"."Shop1_schema_version" SET version = 11, migrated_at = strftime('%Y-%m-%dT%H:%M:%fZ', 'now');

-- Hashes of a message's type and origin, which tell it from another message with the same ID and
-- payload. NULL conflicts with nothing. No row is rewritten.
ALTER TABLE "main"."Shop1_processed_messages" ADD COLUMN envelope BLOB;

UPDATE "main"."Shop1_schema_version" SET version = 12, migrated_at = strftime('%Y-%m-%dT%H:%M:%fZ', 'now');

-- Version 13 changes only PostgreSQL.
UPDATE "main"."Shop1_schema_version" SET version = 13, migrated_at = strftime('%Y-%m-%dT%H:%M:%fZ', 'now');
