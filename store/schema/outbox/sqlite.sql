-- The outbox from SQL. An INSERT into the view outbox_add is a promised interface: see
-- docs/outbox.md. Its trigger checks the arguments and chooses the ID. The trigger of
-- outbox_checked then writes the row. Both use only what SQLite 3.37 has with JSON.
CREATE VIEW IF NOT EXISTS {{table "outbox_checked"}} (topic, ordering_key, payload, options, id) AS
SELECT NULL, NULL, NULL, NULL, NULL WHERE 0;

CREATE TRIGGER IF NOT EXISTS {{table "outbox_write"}} INSTEAD OF INSERT ON {{bare "outbox_checked"}}
BEGIN
  INSERT INTO {{bare "outbox_messages"}}
    (state, due_at, lane, key_hash, topic, ordering_key, event_id, event_source, event_type, event_subject, event_time, headers, payload)
  WITH RECURSIVE
  -- In all 256 bytes, instr turns a byte into a number, and substr a number into a byte.
  input (bytes, data, size, steps) AS MATERIALIZED (
    SELECT X'000102030405060708090A0B0C0D0E0F101112131415161718191A1B1C1D1E1F202122232425262728292A2B2C2D2E2F303132333435363738393A3B3C3D3E3F404142434445464748494A4B4C4D4E4F505152535455565758595A5B5C5D5E5F606162636465666768696A6B6C6D6E6F707172737475767778797A7B7C7D7E7F808182838485868788898A8B8C8D8E8F909192939495969798999A9B9C9D9E9FA0A1A2A3A4A5A6A7A8A9AAABACADAEAFB0B1B2B3B4B5B6B7B8B9BABBBCBDBEBFC0C1C2C3C4C5C6C7C8C9CACBCCCDCECFD0D1D2D3D4D5D6D7D8D9DADBDCDDDEDFE0E1E2E3E4E5E6E7E8E9EAEBECEDEEEFF0F1F2F3F4F5F6F7F8F9FAFBFCFDFEFF',
      CAST(data || X'80' AS BLOB), length(data), ((length(data) + 8) / 64 + 1) * 65
    FROM (SELECT CAST(iif(NEW.ordering_key = '', NEW.id, NEW.ordering_key) AS BLOB) AS data)),
  -- SQLite has no SHA-256, so this is FIPS 180-4, section 6.2.2. A block takes 65 steps.
  -- The first one adds the variables a to h to the hash, h0 to h7. The rest are the rounds.
  -- w0 is the word for this round, and w1 to w15 are the words before it.
  sha (step, a, b, c, d, e, f, g, h, h0, h1, h2, h3, h4, h5, h6, h7, w0, w1, w2, w3, w4, w5, w6, w7, w8, w9, w10, w11, w12, w13, w14, w15) AS (
    SELECT 0, 0, 0, 0, 0, 0, 0, 0, 0,
      0x6a09e667, 0xbb67ae85, 0x3c6ef372, 0xa54ff53a, 0x510e527f, 0x9b05688c, 0x1f83d9ab, 0x5be0cd19, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0
    UNION ALL
    SELECT step + 1,
      iif(step % 65 = 0, h0 + a, h + k.value + w0 + ((e & f) | (~e & g))
        + (((((e>>6|(e<<26))|(e>>11|(e<<21)))-((e>>6|(e<<26))&(e>>11|(e<<21))))|(e>>25|(e<<7)))-((((e>>6|(e<<26))|(e>>11|(e<<21)))-((e>>6|(e<<26))&(e>>11|(e<<21))))&(e>>25|(e<<7))))
        + (((((a>>2|(a<<30))|(a>>13|(a<<19)))-((a>>2|(a<<30))&(a>>13|(a<<19))))|(a>>22|(a<<10)))-((((a>>2|(a<<30))|(a>>13|(a<<19)))-((a>>2|(a<<30))&(a>>13|(a<<19))))&(a>>22|(a<<10))))
        + ((a & b) | (a & c) | (b & c))) & 0xffffffff,
      iif(step % 65 = 0, h1 + b, a) & 0xffffffff, iif(step % 65 = 0, h2 + c, b) & 0xffffffff, iif(step % 65 = 0, h3 + d, c) & 0xffffffff,
      iif(step % 65 = 0, h4 + e, d + h + k.value + w0 + ((e & f) | (~e & g))
        + (((((e>>6|(e<<26))|(e>>11|(e<<21)))-((e>>6|(e<<26))&(e>>11|(e<<21))))|(e>>25|(e<<7)))-((((e>>6|(e<<26))|(e>>11|(e<<21)))-((e>>6|(e<<26))&(e>>11|(e<<21))))&(e>>25|(e<<7))))) & 0xffffffff,
      iif(step % 65 = 0, h5 + f, e) & 0xffffffff, iif(step % 65 = 0, h6 + g, f) & 0xffffffff, iif(step % 65 = 0, h7 + h, g) & 0xffffffff,
      h0 + iif(step % 65 = 0, a, 0),
      h1 + iif(step % 65 = 0, b, 0),
      h2 + iif(step % 65 = 0, c, 0),
      h3 + iif(step % 65 = 0, d, 0),
      h4 + iif(step % 65 = 0, e, 0),
      h5 + iif(step % 65 = 0, f, 0),
      h6 + iif(step % 65 = 0, g, 0),
      h7 + iif(step % 65 = 0, h, 0),
      CASE WHEN step % 65 > 15 THEN w6 + w15
          + (((((w1>>17|(w1<<15))|(w1>>19|(w1<<13)))-((w1>>17|(w1<<15))&(w1>>19|(w1<<13))))|(w1 >> 10))-((((w1>>17|(w1<<15))|(w1>>19|(w1<<13)))-((w1>>17|(w1<<15))&(w1>>19|(w1<<13))))&(w1 >> 10)))
          + (((((w14>>7|(w14<<25))|(w14>>18|(w14<<14)))-((w14>>7|(w14<<25))&(w14>>18|(w14<<14))))|(w14 >> 3))-((((w14>>7|(w14<<25))|(w14>>18|(w14<<14)))-((w14>>7|(w14<<25))&(w14>>18|(w14<<14))))&(w14 >> 3)))
        WHEN step = steps - 65 + 15 THEN size * 8
        ELSE 0
          + ((instr(bytes, substr(data, step / 65 * 64 + step % 65 * 4 + 0 + 1, 1)) - 1) << (24 - 8 * 0))
          + ((instr(bytes, substr(data, step / 65 * 64 + step % 65 * 4 + 1 + 1, 1)) - 1) << (24 - 8 * 1))
          + ((instr(bytes, substr(data, step / 65 * 64 + step % 65 * 4 + 2 + 1, 1)) - 1) << (24 - 8 * 2))
          + ((instr(bytes, substr(data, step / 65 * 64 + step % 65 * 4 + 3 + 1, 1)) - 1) << (24 - 8 * 3))
      END & 0xffffffff, w0, w1, w2, w3, w4, w5, w6, w7, w8, w9, w10, w11, w12, w13, w14
    FROM sha CROSS JOIN input CROSS JOIN k
    WHERE step <= steps AND k.round = step % 65),
  k (round, value) AS MATERIALIZED (VALUES (0, 0),
    (1, 0x428a2f98), (2, 0x71374491), (3, 0xb5c0fbcf), (4, 0xe9b5dba5), (5, 0x3956c25b), (6, 0x59f111f1), (7, 0x923f82a4), (8, 0xab1c5ed5),
    (9, 0xd807aa98), (10, 0x12835b01), (11, 0x243185be), (12, 0x550c7dc3), (13, 0x72be5d74), (14, 0x80deb1fe), (15, 0x9bdc06a7), (16, 0xc19bf174),
    (17, 0xe49b69c1), (18, 0xefbe4786), (19, 0x0fc19dc6), (20, 0x240ca1cc), (21, 0x2de92c6f), (22, 0x4a7484aa), (23, 0x5cb0a9dc), (24, 0x76f988da),
    (25, 0x983e5152), (26, 0xa831c66d), (27, 0xb00327c8), (28, 0xbf597fc7), (29, 0xc6e00bf3), (30, 0xd5a79147), (31, 0x06ca6351), (32, 0x14292967),
    (33, 0x27b70a85), (34, 0x2e1b2138), (35, 0x4d2c6dfc), (36, 0x53380d13), (37, 0x650a7354), (38, 0x766a0abb), (39, 0x81c2c92e), (40, 0x92722c85),
    (41, 0xa2bfe8a1), (42, 0xa81a664b), (43, 0xc24b8b70), (44, 0xc76c51a3), (45, 0xd192e819), (46, 0xd6990624), (47, 0xf40e3585), (48, 0x106aa070),
    (49, 0x19a4c116), (50, 0x1e376c08), (51, 0x2748774c), (52, 0x34b0bcb5), (53, 0x391c0cb3), (54, 0x4ed8aa4a), (55, 0x5b9cca4f), (56, 0x682e6ff3),
    (57, 0x748f82ee), (58, 0x78a5636f), (59, 0x84c87814), (60, 0x8cc70208), (61, 0x90befffa), (62, 0xa4506ceb), (63, 0xbef9a3f7), (64, 0xc67178f2)),
  -- schema.EncodeText, for each text. A header's name and value have its number.
  plain (name, header, data) AS (
    SELECT 'topic', NULL, CAST(NEW.topic AS BLOB)
    UNION ALL SELECT 'key', NULL, CAST(NEW.ordering_key AS BLOB)
    UNION ALL SELECT 'id', NULL, CAST(NEW.id AS BLOB)
    UNION ALL SELECT key, NULL, CAST(value AS BLOB) FROM json_each(NEW.options) WHERE key IN ('source', 'type', 'subject')
    UNION ALL SELECT 'name', id, CAST(key AS BLOB) FROM json_each(NEW.options, '$.headers') WHERE type = 'text'
    UNION ALL SELECT 'value', id, CAST(value AS BLOB) FROM json_each(NEW.options, '$.headers') WHERE type = 'text'),
  encoding (name, header, done, rest) AS (
    SELECT name, header, iif(odd, 'base64:', CAST(data AS TEXT)), iif(odd, data, X'')
    FROM (SELECT *, instr(data, X'00') OR instr(data, CAST('base64:' AS BLOB)) = 1 AS odd FROM plain)
    UNION ALL
    SELECT name, header, done || (
      SELECT substr(digits, (n >> 18) + 1, 1) || substr(digits, (n >> 12) % 64 + 1, 1)
        || iif(length(rest) > 1, substr(digits, (n >> 6) % 64 + 1, 1), '=') || iif(length(rest) > 2, substr(digits, n % 64 + 1, 1), '=')
      FROM (SELECT 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/' AS digits,
        0 + ((instr(bytes, substr(rest, 0 + 1, 1)) - 1) << (16 - 8 * 0)) + ((instr(bytes, substr(rest, 1 + 1, 1)) - 1) << (16 - 8 * 1)) + ((instr(bytes, substr(rest, 2 + 1, 1)) - 1) << (16 - 8 * 2)) AS n)
    ), substr(rest, 4)
    FROM encoding, input
    WHERE length(rest) > 0),
  -- One row has the message's own texts, and one row each header.
  texts AS (
    SELECT header,
      max(iif(name = 'topic', done, '')) AS topic,
      max(iif(name = 'key', done, '')) AS key,
      max(iif(name = 'id', done, '')) AS id,
      max(iif(name = 'source', done, '')) AS source,
      max(iif(name = 'type', done, '')) AS type,
      max(iif(name = 'subject', done, '')) AS subject,
      max(iif(name = 'name', done, '')) AS name,
      max(iif(name = 'value', done, '')) AS value
    FROM encoding
    WHERE length(rest) = 0
    GROUP BY header)
  SELECT iif(delay > 0, 'scheduled', 'waiting'),
    iif(delay > 0, strftime('%Y-%m-%dT%H:%M:%fZ', 'now', printf('%+.3f seconds', delay)), NULL),
    (a >> 24) % 64,
    iif(NEW.ordering_key = '', NULL, CAST(''
      || substr(bytes, (a >> 24) % 256 + 1, 1) || substr(bytes, (a >> 16) % 256 + 1, 1) || substr(bytes, (a >> 8) % 256 + 1, 1) || substr(bytes, (a >> 0) % 256 + 1, 1)
      || substr(bytes, (b >> 24) % 256 + 1, 1) || substr(bytes, (b >> 16) % 256 + 1, 1) || substr(bytes, (b >> 8) % 256 + 1, 1) || substr(bytes, (b >> 0) % 256 + 1, 1)
      || substr(bytes, (c >> 24) % 256 + 1, 1) || substr(bytes, (c >> 16) % 256 + 1, 1) || substr(bytes, (c >> 8) % 256 + 1, 1) || substr(bytes, (c >> 0) % 256 + 1, 1)
      || substr(bytes, (d >> 24) % 256 + 1, 1) || substr(bytes, (d >> 16) % 256 + 1, 1) || substr(bytes, (d >> 8) % 256 + 1, 1) || substr(bytes, (d >> 0) % 256 + 1, 1) AS BLOB)),
    topic, key, id, source, type, subject,
    substr(moment, 1, 19) || rtrim(substr(moment, 20, length(moment) - 25), '.0') || iif(moment GLOB '*00:00', 'Z', substr(moment, -6)),
    -- Go also escapes U+2028 and U+2029.
    replace(replace(headers, char(0x2028), '\u2028'), char(0x2029), '\u2029'),
    CAST(NEW.payload AS BLOB)
  FROM input, sha, texts,
    (SELECT json_group_array(json_array(name, value)) AS headers FROM texts WHERE header IS NOT NULL),
    (SELECT json_extract(NEW.options, '$.delay_seconds') AS delay, replace(json_extract(NEW.options, '$.time'), 'Z', '+00:00') AS moment)
  WHERE step > steps AND header IS NULL;
END;

CREATE VIEW IF NOT EXISTS {{table "outbox_add"}} (topic, ordering_key, payload, options) AS
SELECT NULL, NULL, NULL, NULL WHERE 0;

CREATE TRIGGER IF NOT EXISTS {{table "outbox_check"}} INSTEAD OF INSERT ON {{bare "outbox_add"}}
BEGIN
  SELECT CASE
    WHEN hex('a') <> '61' THEN RAISE(ABORT, 'yekbar outbox: the encoding of the database must be UTF-8')
    WHEN coalesce(NEW.topic, '') = '' THEN RAISE(ABORT, 'yekbar outbox: the topic is empty or NULL; the relay needs one to choose a destination')
    WHEN typeof(NEW.topic) <> 'text' OR typeof(NEW.ordering_key) IN ('blob', 'real') THEN RAISE(ABORT, 'yekbar outbox: the topic and the ordering key must be text')
    WHEN NEW.payload IS NULL THEN RAISE(ABORT, 'yekbar outbox: the payload is NULL; for a message without one, pass an empty string')
    WHEN NEW.options IS NULL THEN NULL
    WHEN typeof(NEW.options) <> 'text' OR NOT json_valid(NEW.options) OR json_type(NEW.options) <> 'object' THEN
      RAISE(ABORT, 'yekbar outbox: the options must be a JSON object, or NULL')
    WHEN instr(replace(NEW.options, '\\', ''), '\u0000') THEN RAISE(ABORT, 'yekbar outbox: the options must not contain \u0000')
    WHEN (SELECT count(*) > count(DISTINCT key) FROM json_each(NEW.options)) THEN RAISE(ABORT, 'yekbar outbox: the options have a name twice')
    END;
  SELECT CASE
    WHEN key NOT IN ('id', 'source', 'type', 'subject', 'time', 'headers', 'delay_seconds', 'ordered') THEN
      RAISE(ABORT, 'yekbar outbox: unknown option; use id, source, type, subject, time, headers, delay_seconds, ordered')
    WHEN type = 'null' THEN NULL
    WHEN key = 'headers' AND (type <> 'object' OR EXISTS (SELECT 1 FROM json_each(NEW.options, '$.headers') h WHERE h.type <> 'text')) THEN
      RAISE(ABORT, 'yekbar outbox: the option headers must be an object whose values are strings')
    WHEN key = 'delay_seconds' AND (type NOT IN ('integer', 'real') OR value NOT BETWEEN 0 AND 1000000000) THEN
      RAISE(ABORT, 'yekbar outbox: the option delay_seconds must be a number from 0 to 1000000000')
    -- It needs no lock, because SQLite has one writer.
    WHEN key = 'ordered' AND value NOT IN (0, 1) THEN RAISE(ABORT, 'yekbar outbox: the option ordered must be true or false')
    WHEN key = 'id' AND type <> 'text' THEN RAISE(ABORT, 'yekbar outbox: the option id must be a string')
    WHEN key = 'source' AND type <> 'text' THEN RAISE(ABORT, 'yekbar outbox: the option source must be a string')
    WHEN key = 'type' AND type <> 'text' THEN RAISE(ABORT, 'yekbar outbox: the option type must be a string')
    WHEN key = 'subject' AND type <> 'text' THEN RAISE(ABORT, 'yekbar outbox: the option subject must be a string')
    WHEN key = 'time' AND type <> 'text' THEN RAISE(ABORT, 'yekbar outbox: the option time must be a string')
    -- The pattern has the white space of Unicode.
    WHEN key = 'id' AND value NOT GLOB '*[^' || char(9, 45, 13, 32, 0x85, 0xa0, 0x1680, 0x2000, 45, 0x200a, 0x2028, 0x2029, 0x202f, 0x205f, 0x3000) || ']*' THEN
      RAISE(ABORT, 'yekbar outbox: the option id is blank; leave it out to get a random ID')
    WHEN key = 'source' AND value GLOB '*[ |]*' THEN RAISE(ABORT, 'yekbar outbox: the option source must be a URI reference, without a space or |')
    END
  FROM json_each(NEW.options);
  SELECT RAISE(ABORT, 'yekbar outbox: the option time must be a time of RFC 3339, such as 2030-01-31T12:00:00Z')
  FROM (SELECT t, substr(t, 20, length(t) - 25) AS fraction FROM (SELECT replace(json_extract(NEW.options, '$.time'), 'Z', '+00:00') AS t))
  WHERE t NOT GLOB '[1-9]???-??-??T??:??:??*[-+][0-2][0-9]:[0-5][0-9]' OR substr(t, -5, 2) > '23'
    OR datetime(julianday(substr(t, 1, 19))) IS NOT replace(substr(t, 1, 19), 'T', ' ')
    OR fraction <> '' AND (rtrim(fraction, '0123456789') <> '.' OR length(fraction) NOT BETWEEN 2 AND 10);
  -- SQLite takes any bytes as text. A valid character is the same after decoding and encoding.
  SELECT RAISE(ABORT, 'yekbar outbox: the topic, the ordering key and the options must be valid UTF-8')
  FROM (
    WITH RECURSIVE walk (rest) AS (
      SELECT NEW.topic
      UNION ALL SELECT NEW.ordering_key
      UNION ALL SELECT key || ' ' || atom FROM json_tree(NEW.options)
      UNION ALL SELECT substr(rest, 2) FROM walk WHERE rest GLOB '*[^ -~]*')
    SELECT substr(rest, 1, 1) AS c FROM walk)
  WHERE c NOT IN ('', char(unicode(c)), char(0xfffe), char(0xffff));
  -- The default ID is a UUID of version 7.
  INSERT INTO {{bare "outbox_checked"}} (topic, ordering_key, payload, options, id)
  SELECT NEW.topic, coalesce(NEW.ordering_key, ''), NEW.payload, NEW.options, coalesce(json_extract(NEW.options, '$.id'),
    printf('%08x-%04x-7%03x-%04x-%012x', ms >> 16, ms & 0xffff, random() & 0xfff, 0x8000 | (random() & 0x3fff), random() & 0xffffffffffff))
  FROM (SELECT CAST(round((julianday('now') - 2440587.5) * 86400000) AS INTEGER) AS ms);
END;
