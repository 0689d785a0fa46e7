-- The claim from SQL. The two functions named claim are a promised interface: see
-- docs/outbox.md. The other functions are their parts.
--
-- claim_key is Message.Identity, with a scope.
CREATE FUNCTION {{table "claim_key"}}(id text, source text, scope text) RETURNS text
LANGUAGE plpgsql STABLE AS $yekbar$
DECLARE
  key text := coalesce(id, '');
BEGIN
  -- The pattern has the white space of Unicode, in UTF-8.
  IF encode(convert_to(key, 'UTF8'), 'hex') ~ '^(0[9a-d]|20|c285|c2a0|e19a80|e2808[0-9a]|e280a[89f]|e2819f|e38080)*$' THEN
    RAISE invalid_parameter_value USING MESSAGE = 'yekbar claim: the ID is NULL or blank; set the message aside, and have its producer send an ID';
  ELSIF concat(source, scope) ~ '[ |]' THEN
    RAISE invalid_parameter_value USING MESSAGE = format('yekbar claim: the source or scope of message %L has a space or a |; set the message aside', left(id, 512));
  END IF;
  IF source <> '' OR id ~ '[ |]|^sha256:' THEN
    key := concat(source, ' ', id);
  END IF;
  IF scope <> '' THEN
    key := scope || '|' || key;
  END IF;
  IF length(convert_to(key, 'UTF8')) > 512 THEN
    key := 'sha256:' || encode(sha256(convert_to(key, 'UTF8')), 'hex');
  END IF;
  RETURN key;
END
$yekbar$;

-- claim_guard fails outside a transaction, and limits the idle time of one.
CREATE FUNCTION {{table "claim_guard"}}() RETURNS void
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

-- claim_standstill says why all consumers must wait, also new ones, or returns NULL. It runs
-- with its owner's rights, so that callers need none to the payloads in the audit log.
CREATE FUNCTION {{table "claim_standstill"}}(consumer text) RETURNS text
LANGUAGE plpgsql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $yekbar$
DECLARE
  subject text;
  latest  record;
BEGIN
  FOREACH subject IN ARRAY ARRAY['recover', 'pause-all'] LOOP
    SELECT id, position('"stage":"begun"'::bytea IN detail) > 0 AS begun INTO latest
    FROM {{table "audit_log"}}
    WHERE consumer_name = '(all)' AND message_id = subject
    ORDER BY id DESC
    LIMIT 1;
    CONTINUE WHEN latest.begun IS NOT TRUE;
    IF subject = 'recover' THEN
      RETURN 'a recovery has not rewound the brokers yet; retry after yekbar recover';
    ELSIF NOT EXISTS (SELECT FROM {{table "audit_log"}} WHERE consumer_name = consumer AND action = 'resume' AND id > latest.id) THEN
      RETURN 'all consumers are paused; retry after yekbar resume --all';
    END IF;
  END LOOP;
  RETURN NULL;
END
$yekbar$;

-- claim_admit registers a consumer, and fails unless it may claim now.
CREATE FUNCTION {{table "claim_admit"}}(consumer text, key text, scope text) RETURNS void
LANGUAGE plpgsql AS $yekbar$
DECLARE
  about   text := format('yekbar claim: consumer %L, message %L', left(consumer, 255), key);
  space   text := '(0[9a-d]|20|c285|c2a0|e19a80|e2808[0-9a]|e280a[89f]|e2819f|e38080)';
  c       record;
  known   boolean;
  renamed text;
  problem text;
BEGIN
  SELECT renamed_to INTO renamed FROM {{table "consumers"}} WHERE consumer_name = consumer;
  known := FOUND;
  IF NOT known AND (consumer IS NULL OR length(convert_to(consumer, 'UTF8')) NOT BETWEEN 1 AND 255
      OR encode(convert_to(consumer, 'UTF8'), 'hex') ~ ('^' || space || '|' || space || '$')) THEN
    RAISE '%: give the consumer a name of 1 to 255 bytes, without a space at either end', about USING ERRCODE = 'YK005';
  END IF;
  IF renamed IS NULL THEN
    -- A rename moves no claims while a transaction has this lock.
    PERFORM pg_advisory_xact_lock_shared(hashtextextended('yekbar claim ' || {{schemaLiteral}} || ' ' || consumer, 0));
    -- Above READ COMMITTED, the snapshot may be older than a rename. The INSERT then fails
    -- with 40001. A locking read would do that too, but make Go's workers wait for the row.
    IF NOT known OR current_setting('transaction_isolation') <> 'read committed' THEN
      INSERT INTO {{table "consumers"}} (consumer_name) VALUES (consumer) ON CONFLICT (consumer_name) DO NOTHING;
    END IF;
    SELECT renamed_to, paused, paused_by, paused_reason, subscription, coalesce(settings, '') AS settings INTO STRICT c
    FROM {{table "consumers"}}
    WHERE consumer_name = consumer;
    renamed := c.renamed_to;
  END IF;
  IF renamed IS NOT NULL THEN
    RAISE '%: the consumer was renamed; claim with the name %', about, quote_literal(renamed) USING ERRCODE = 'YK003';
  END IF;
  --
  -- A former name has paused_at while it may still get claims. OFFSET 0 keeps the look-up by key.
  IF c.paused_by = 'yekbar' AND c.paused_reason LIKE 'the consumer was renamed:%' OR EXISTS (
    SELECT FROM {{table "consumers"}} f
    WHERE f.renamed_to = consumer AND (f.paused_at IS NOT NULL OR EXISTS (
      SELECT FROM {{table "processed_messages"}} p WHERE p.consumer_name = f.consumer_name AND p.message_id = key OFFSET 0))
  ) THEN
    RAISE '%: the claims of a former name have not moved yet; keep a Go worker with FormerNames running, and retry', about USING ERRCODE = 'YK004';
  END IF;
  problem := coalesce({{table "claim_standstill"}}(consumer),
    CASE WHEN c.paused THEN 'the consumer is paused, and yekbar status says why; retry after yekbar resume' END);
  IF problem IS NOT NULL THEN
    RAISE '%: %', about, problem USING ERRCODE = 'YK002';
  END IF;
  --
  -- The settings are searched as text, because damaged JSON must stop no consumer.
  problem := CASE
    WHEN c.subscription = 'effects' THEN 'that is the name of an effect; use another name'
    WHEN c.settings LIKE '%"entity":true%' THEN 'its Go workers compare versions (Config.Entity), and SQL does not; leave its messages to them'
    WHEN c.settings LIKE '%"scope":"none"%' THEN
      CASE WHEN scope <> '' THEN 'its Go workers claim without a scope; leave the scope out' END
    WHEN c.settings LIKE '%"scope":"%' THEN
      CASE WHEN scope IS NULL THEN 'its Go workers have a Config.Scope; pass the same scope' END
    WHEN scope <> '' AND c.settings LIKE '%"import":%' THEN 'its imported claims have no scope; leave the scope out'
    WHEN c.settings LIKE '%"confirmed_at":%' THEN NULL
    WHEN scope <> '' AND c.settings LIKE '%"sql_scope":"none"%' THEN
      'its earlier claims have no scope; leave the scope out, or see yekbar consumers confirm --help'
    WHEN scope IS NULL AND c.settings LIKE '%"sql_scope":"own"%' THEN
      'its earlier claims have a scope; pass the same scope, or see yekbar consumers confirm --help'
    END;
  IF problem IS NOT NULL THEN
    RAISE '%: %', about, problem USING ERRCODE = 'YK005';
  END IF;
  -- The first claim notes its kind of scope, unless a Go worker has done so.
  IF c.settings NOT LIKE '%scope":"%' THEN
    UPDATE {{table "consumers"}}
    SET settings = format('{"sql_scope":"%s"%s',
      CASE WHEN scope IS NULL THEN 'none' WHEN scope = '' THEN 'empty' ELSE 'own' END,
      CASE WHEN settings LIKE '{"%' THEN ',' || substr(settings, 2) ELSE '}' END)
    WHERE consumer_name = (
      SELECT consumer_name FROM {{table "consumers"}}
      WHERE consumer_name = consumer AND coalesce(settings, '') = c.settings
      FOR UPDATE SKIP LOCKED);
  END IF;
END
$yekbar$;

-- claim returns true for a new message, and false for a duplicate. lock_timeout limits the wait
-- for a copy in flight. PostgreSQL sets it back when the function ends.
CREATE FUNCTION {{table "claim"}}(consumer text, id text, payload bytea, source text DEFAULT NULL, scope text DEFAULT NULL) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET lock_timeout = '1s' AS $yekbar$
DECLARE
  -- Without COLLATE, a variable would have the collation of the caller's column.
  name   text COLLATE "C" := consumer;
  key    text COLLATE "C";
  digest bytea := decode('01', 'hex') || substr(sha256(payload), 1, 16); -- Message.Fingerprint
  stored bytea;
BEGIN
  -- After a direct call, package sqlscan would stop batches that use any function named claim.
  EXECUTE format('SELECT %I.claim_guard()', {{schemaLiteral}});
  key := {{table "claim_key"}}(id COLLATE "C", source, scope);
  -- Go's drivers don't agree on how they store such text.
  IF getdatabaseencoding() NOT IN ('UTF8', 'SQL_ASCII') AND length(convert_to(name || key, 'UTF8')) > length(name || key) THEN
    RAISE 'yekbar claim: consumer %, message %: text beyond ASCII could miss a claim of Go; use a database in UTF8',
      quote_literal(name), quote_literal(key) USING ERRCODE = 'YK005';
  END IF;
  PERFORM {{table "claim_admit"}}(name, key, scope COLLATE "C");
  INSERT INTO {{table "processed_messages"}} (consumer_name, message_id, state, fingerprint)
  VALUES (name, key, 'applied', digest)
  ON CONFLICT (consumer_name, message_id) DO NOTHING;
  IF FOUND THEN
    RETURN true;
  END IF;
  --
  -- The lock is a write, so the caller's COMMIT waits until a synchronous standby has the claim.
  SELECT fingerprint INTO stored
  FROM {{table "processed_messages"}}
  WHERE consumer_name = name AND message_id = key
  FOR KEY SHARE;
  IF NOT FOUND THEN
    RAISE 'yekbar claim: consumer %, message %: its claim has just been deleted; retry, and run yekbar doctor if this repeats',
      quote_literal(name), quote_literal(key) USING ERRCODE = 'serialization_failure';
  END IF;
  -- Only fingerprints with the same tag are compared.
  IF length(stored) = length(digest) AND substr(stored, 1, 1) = substr(digest, 1, 1) AND stored <> digest THEN
    RAISE 'yekbar claim: consumer %, message %: the ID was claimed with another payload; set this message aside for a person',
      quote_literal(name), quote_literal(key) USING ERRCODE = 'YK001';
  END IF;
  RETURN false;
END
$yekbar$;

-- An argument without a type chooses this function. There is none for jsonb, which rewrites
-- the payload, so that a copy would look like a conflict.
CREATE FUNCTION {{table "claim"}}(consumer text, id text, payload text, source text DEFAULT NULL, scope text DEFAULT NULL) RETURNS boolean
LANGUAGE sql AS $yekbar$ SELECT {{table "claim"}}(consumer, id, pg_catalog.convert_to(payload, 'UTF8'), source, scope) $yekbar$;

-- The caller's rights to the tables decide, also where new functions are not public by default.
GRANT EXECUTE ON FUNCTION
  {{table "claim"}}(text, text, text, text, text),
  {{table "claim"}}(text, text, bytea, text, text),
  {{table "claim_admit"}}(text, text, text),
  {{table "claim_standstill"}}(text),
  {{table "claim_guard"}}(),
  {{table "claim_key"}}(text, text, text)
TO PUBLIC;

UPDATE {{table "schema_version"}} SET version = 9, migrated_at = clock_timestamp();
