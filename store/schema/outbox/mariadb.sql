-- The outbox from SQL. Both procedures are a promised interface: see docs/outbox.md.
-- They are no functions, because a server with a binary log wants SUPER to create those.
-- A procedure keeps the sql_mode with which it was created.
SET @yekbar_sql_mode = @@sql_mode, SESSION sql_mode = 'STRICT_ALL_TABLES';

CREATE PROCEDURE {{table "outbox_add_bytes"}} (
  topic LONGTEXT CHARSET utf8mb4, ordering_key LONGTEXT CHARSET utf8mb4, payload LONGBLOB, options LONGTEXT CHARSET utf8mb4)
MODIFIES SQL DATA SQL SECURITY INVOKER
BEGIN
  -- Text is kept as its bytes in UTF-8, which no collation pads or folds.
  DECLARE topic_bytes LONGBLOB DEFAULT COALESCE(topic, '');
  DECLARE key_bytes LONGBLOB DEFAULT COALESCE(ordering_key, '');
  DECLARE id, item LONGBLOB;
  DECLARE origin, kind, about, pairs LONGBLOB DEFAULT '';
  DECLARE name_list, value_list, name, val, header, moment, problem LONGTEXT CHARSET utf8mb4 COLLATE utf8mb4_bin;
  DECLARE delay_us, lock_slot, control BIGINT;
  DECLARE i, ordered INT DEFAULT 0;
  DECLARE callers_insert BIGINT UNSIGNED DEFAULT LAST_INSERT_ID();
  --
  -- Check the arguments, and read the options.
  IF topic_bytes = '' THEN
    SET problem = 'the topic is empty or NULL; the relay needs one to choose a destination';
  ELSEIF payload IS NULL THEN
    SET problem = 'the payload is NULL; for a message without one, pass an empty string';
  -- MariaDB accepts halves of surrogate pairs: ED, then A0 to BF. FF marks the ED, because no text has it.
  ELSEIF INSTR(REPLACE(HEX(REPLACE(CONCAT_WS('', key_bytes, topic, options), X'ED', X'FFFF')), 'B', 'A'), 'FFFFA') THEN
    SET problem = 'the topic, the ordering key and the options must be valid UTF-8';
  ELSEIF options IS NOT NULL THEN
    IF JSON_VALID(options) THEN
      SET name_list = JSON_KEYS(options), value_list = JSON_EXTRACT(options, '$.*');
    END IF;
    IF name_list IS NULL THEN
      SET problem = 'the options must be a JSON object, or NULL';
    ELSEIF JSON_LENGTH(name_list) <> JSON_LENGTH(value_list) THEN
      SET problem = 'the options have a name twice';
    ELSEIF INSTR(REPLACE(CAST(options AS BINARY), '\\\\', ''), '\\u0000') THEN
      SET problem = 'the options must not contain \\u0000';
    END IF;
  END IF;
  WHILE problem IS NULL AND i < JSON_LENGTH(name_list) DO
    SET name = JSON_EXTRACT(name_list, CONCAT('$[', i, ']')), val = JSON_EXTRACT(value_list, CONCAT('$[', i, ']')), i = i + 1;
    CASE
    WHEN name NOT IN ('"id"', '"source"', '"type"', '"subject"', '"time"', '"headers"', '"delay_seconds"', '"ordered"') THEN
      SET problem = CONCAT('unknown option ', LEFT(name, 25), '; use id, source, type, subject, time, headers, delay_seconds, ordered');
    WHEN val = 'null' THEN BEGIN END;
    WHEN name = '"headers"' THEN
      SET header = val;
    WHEN name = '"delay_seconds"' THEN
      IF IF(val REGEXP '^[0-9]', val + 0 <= 1000000000, FALSE) THEN
        SET delay_us = NULLIF(ROUND(val * 1000000), 0);
      ELSE
        SET problem = 'the option delay_seconds must be a number from 0 to 1000000000';
      END IF;
    WHEN name = '"ordered"' THEN
      SET ordered = val IN ('true', '1');
      SET problem = IF(ordered OR val IN ('false', '0'), NULL, 'the option ordered must be true or false');
    WHEN val NOT LIKE '"%' THEN
      SET problem = CONCAT('the option ', JSON_UNQUOTE(name), ' must be a string');
    WHEN name = '"id"' THEN
      SET id = JSON_UNQUOTE(val);
      -- The pattern has the white space of Unicode, in UTF-8.
      IF HEX(id) REGEXP '^(0[9A-D]|20|C285|C2A0|E19A80|E2808[0-9A]|E280A[89F]|E2819F|E38080)*$' THEN
        SET problem = 'the option id is blank; leave it out to get a random ID';
      END IF;
    WHEN name = '"source"' THEN
      SET origin = JSON_UNQUOTE(val);
      SET problem = IF(INSTR(origin, ' ') OR INSTR(origin, '|'), 'the option source must be a URI reference, without a space or |', NULL);
    WHEN name = '"type"' THEN
      SET kind = JSON_UNQUOTE(val);
    WHEN name = '"subject"' THEN
      SET about = JSON_UNQUOTE(val);
    WHEN name = '"time"' THEN
      SET moment = JSON_UNQUOTE(val), problem = 'the option time must be a time of RFC 3339, such as 2030-01-31T12:00:00Z';
      IF moment REGEXP '^[1-9][0-9]{3}-(0[1-9]|1[0-2])-[0-3][0-9]T([01][0-9]|2[0-3])(:[0-5][0-9]){2}([.][0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])\\z' THEN
        SET problem = IF(SUBSTR(moment, 9, 2) + 0 BETWEEN 1 AND DAY(LAST_DAY(CONCAT(LEFT(moment, 8), '01'))), NULL, problem);
        SET moment = CONCAT(LEFT(moment, 19), COALESCE(REGEXP_SUBSTR(moment, '[.][0-9]*[1-9]'), ''),
          IF(moment LIKE '%Z' OR moment LIKE '%00:00', 'Z', RIGHT(moment, 6)));
      END IF;
    END CASE;
  END WHILE;
  --
  -- Write the headers as schema.EncodeHeader does: a name, then its value.
  SET name_list = JSON_KEYS(header), value_list = JSON_EXTRACT(header, '$.*'), i = 0;
  IF header NOT LIKE '{%' THEN
    SET problem = 'the option headers must be an object whose values are strings';
  ELSEIF JSON_LENGTH(name_list) <> JSON_LENGTH(value_list) THEN
    SET problem = 'the option headers has a name twice';
  END IF;
  WHILE problem IS NULL AND i < 2 * JSON_LENGTH(name_list) DO
    SET val = JSON_EXTRACT(IF(i % 2, value_list, name_list), CONCAT('$[', i DIV 2, ']'));
    SET problem = IF(val LIKE '"%', NULL, 'the option headers must be an object whose values are strings');
    SET item = JSON_UNQUOTE(val);
    SET item = REPLACE(REPLACE(IF(item LIKE 'base64:%' OR INSTR(item, X'00'), CONCAT('base64:', REPLACE(TO_BASE64(item), '\n', '')), item), '\\', '\\\\'), '"', '\\"');
    SET item = REPLACE(REPLACE(item, X'E280A8', '\\u2028'), X'E280A9', '\\u2029'), control = IF(INSTR(val, '\\'), 31, 0);
    WHILE control > 0 DO
      SET item = REPLACE(item, CHAR(control), CONCAT('\\', CASE control
        WHEN 8 THEN 'b' WHEN 9 THEN 't' WHEN 10 THEN 'n' WHEN 12 THEN 'f' WHEN 13 THEN 'r'
        ELSE CONCAT('u', LPAD(LOWER(HEX(control)), 4, '0')) END)), control = control - 1;
    END WHILE;
    SET pairs = CONCAT(pairs, IF(i % 2, ',"', ',["'), item, IF(i % 2, '"]', '"')), i = i + 1;
  END WHILE;
  IF problem IS NOT NULL THEN
    SET problem = CONCAT('yekbar outbox: ', problem);
    SIGNAL SQLSTATE '22023' SET MESSAGE_TEXT = problem;
  END IF;
  --
  -- A UUID of version 7.
  IF id IS NULL THEN
    SET id = LOWER(CONCAT(LPAD(HEX(TIMESTAMPDIFF(MICROSECOND, '1970-01-01', UTC_TIMESTAMP(6)) DIV 1000), 12, '0'),
      '-7', LEFT(HEX(RANDOM_BYTES(2)), 3), '-', HEX(128 + ASCII(RANDOM_BYTES(1)) % 64), HEX(RANDOM_BYTES(1)), '-', HEX(RANDOM_BYTES(6))));
    SET id = CONCAT(LEFT(id, 8), '-', SUBSTR(id, 9));
  END IF;
  --
  -- The lock of Outbox.AddOrdered. On Galera only a written row counts on the other nodes.
  IF ordered AND key_bytes <> '' THEN
    SET lock_slot = CONV(SUBSTR(SHA2(CONCAT({{lockPrefix}}, key_bytes), 256), 14, 3), 16, 10) % 512;
    IF @@version_comment LIKE '%XtraDB Cluster%' OR VERSION() LIKE '%MariaDB%'
      /*M! AND EXISTS (SELECT 1 FROM information_schema.GLOBAL_VARIABLES WHERE VARIABLE_NAME = 'WSREP_ON' AND VARIABLE_VALUE = 'ON') */
    THEN
      BEGIN
        -- The DELETE must not be committed alone. Without a transaction, a savepoint is forgotten at once.
        DECLARE EXIT HANDLER FOR 1305 SIGNAL SQLSTATE '25000'
          SET MESSAGE_TEXT = 'yekbar outbox: on a Galera cluster, the option ordered needs a transaction; begin one';
        SAVEPOINT yekbar_outbox_add;
        RELEASE SAVEPOINT yekbar_outbox_add;
      END;
      DELETE FROM {{table "outbox_locks"}} WHERE slot = lock_slot;
      INSERT INTO {{table "outbox_locks"}} (slot) VALUES (lock_slot);
    END IF;
  END IF;
  IF lock_slot IS NULL THEN
    INSERT INTO {{table "outbox_messages"}} SET
      `lane` = ASCII(UNHEX(SHA2(IF(key_bytes = '', id, key_bytes), 256))) % 64,
      `key_hash` = IF(key_bytes = '', NULL, LEFT(UNHEX(SHA2(key_bytes, 256)), 16)),
      `state` = IF(delay_us IS NULL, 'waiting', 'scheduled'),
      `due_at` = UTC_TIMESTAMP(6) + INTERVAL delay_us MICROSECOND,
      `topic` = IF(topic_bytes LIKE 'base64:%' OR INSTR(topic_bytes, X'00'), CONCAT('base64:', REPLACE(TO_BASE64(topic_bytes), '\n', '')), topic_bytes),
      `ordering_key` = IF(key_bytes LIKE 'base64:%' OR INSTR(key_bytes, X'00'), CONCAT('base64:', REPLACE(TO_BASE64(key_bytes), '\n', '')), key_bytes),
      `event_id` = IF(id LIKE 'base64:%' OR INSTR(id, X'00'), CONCAT('base64:', REPLACE(TO_BASE64(id), '\n', '')), id),
      `event_source` = IF(origin LIKE 'base64:%' OR INSTR(origin, X'00'), CONCAT('base64:', REPLACE(TO_BASE64(origin), '\n', '')), origin),
      `event_type` = IF(kind LIKE 'base64:%' OR INSTR(kind, X'00'), CONCAT('base64:', REPLACE(TO_BASE64(kind), '\n', '')), kind),
      `event_subject` = IF(about LIKE 'base64:%' OR INSTR(about, X'00'), CONCAT('base64:', REPLACE(TO_BASE64(about), '\n', '')), about),
      `event_time` = moment,
      `headers` = CONCAT('[', SUBSTR(pairs, 2), ']'),
      `payload` = payload;
  ELSE
    -- The INSERT itself takes the lock. In autocommit, that of an earlier statement would be gone.
    INSERT INTO {{table "outbox_messages"}} SET
      `lane` = ASCII(UNHEX(SHA2(IF(key_bytes = '', id, key_bytes), 256))) % 64 + 0 * (SELECT COUNT(*) FROM {{table "outbox_locks"}} WHERE slot = lock_slot FOR UPDATE),
      `key_hash` = IF(key_bytes = '', NULL, LEFT(UNHEX(SHA2(key_bytes, 256)), 16)),
      `state` = IF(delay_us IS NULL, 'waiting', 'scheduled'),
      `due_at` = UTC_TIMESTAMP(6) + INTERVAL delay_us MICROSECOND,
      `topic` = IF(topic_bytes LIKE 'base64:%' OR INSTR(topic_bytes, X'00'), CONCAT('base64:', REPLACE(TO_BASE64(topic_bytes), '\n', '')), topic_bytes),
      `ordering_key` = IF(key_bytes LIKE 'base64:%' OR INSTR(key_bytes, X'00'), CONCAT('base64:', REPLACE(TO_BASE64(key_bytes), '\n', '')), key_bytes),
      `event_id` = IF(id LIKE 'base64:%' OR INSTR(id, X'00'), CONCAT('base64:', REPLACE(TO_BASE64(id), '\n', '')), id),
      `event_source` = IF(origin LIKE 'base64:%' OR INSTR(origin, X'00'), CONCAT('base64:', REPLACE(TO_BASE64(origin), '\n', '')), origin),
      `event_type` = IF(kind LIKE 'base64:%' OR INSTR(kind, X'00'), CONCAT('base64:', REPLACE(TO_BASE64(kind), '\n', '')), kind),
      `event_subject` = IF(about LIKE 'base64:%' OR INSTR(about, X'00'), CONCAT('base64:', REPLACE(TO_BASE64(about), '\n', '')), about),
      `event_time` = moment,
      `headers` = CONCAT('[', SUBSTR(pairs, 2), ']'),
      `payload` = payload;
  END IF;
  -- The caller may still need the number of its own last row.
  DO LAST_INSERT_ID(callers_insert);
END;

CREATE PROCEDURE {{table "outbox_add"}} (
  topic LONGTEXT CHARSET utf8mb4, ordering_key LONGTEXT CHARSET utf8mb4, payload LONGTEXT CHARSET utf8mb4, options LONGTEXT CHARSET utf8mb4)
MODIFIES SQL DATA SQL SECURITY INVOKER
CALL {{table "outbox_add_bytes"}}(topic, ordering_key, payload, options);

SET SESSION sql_mode = @yekbar_sql_mode;
