-- claim_guard fails outside a transaction, and limits the idle time of one. Unlike that of
-- version 9, it also finds a missing BEGIN behind comments and other statements.
CREATE OR REPLACE FUNCTION {{table "claim_guard"}}() RETURNS void
LANGUAGE plpgsql AS $yekbar$
DECLARE
  marked boolean := current_setting('yekbar.in_transaction', true) = 'on';
  alone  boolean := false;
  words  text;
BEGIN
  -- Under autocommit the claim would commit without the change. A function can't see BEGIN, but
  -- SET LOCAL lasts only after one, or within one string of statements. So if the transaction
  -- began with the present string, that string is read.
  IF statement_timestamp() = transaction_timestamp() THEN
    -- Remove comments, quoted texts and quoted schemas, and then each explicit transaction.
    words := regexp_replace(lower(current_query() COLLATE "C"),
      $re$--[^\n]*|/\*([^*]|\*+[^*/])*\*+/|\me'([^'\\]|\\.)*'|'[^']*'|("[^"]*")+(?=\.)|[$]\w*[$]([^$]|[$]\d)*[$]\w*[$]$re$, ' ', 'g');
    words := regexp_replace(words, $re$\m(commit|rollback)\s*;$re$, chr(1) || ';', 'g');
    words := regexp_replace(words, $re$\m(begin|start\s+transaction)\M[^\u0001]*$re$, '', 'g');
    -- A statement that uses the claim's result itself, in WHERE or in a function, may make the change.
    alone := current_query() ~* '^[[:space:]]*SET[[:space:]]'
      OR words ~ $re$(^|;)\s*select\s+(\*\s+from\s+|not\s+|([^;()]|\([^;()]*\))*,\s*)?(\w*\.)?"?claim"?\s*\($re$;
  END IF;
  -- Resetting the session's value exposes a default of the role at once, and a plain SET in the
  -- next transaction.
  IF marked IS NOT TRUE OR set_config('yekbar.in_transaction', NULL, false) = 'on' OR alone THEN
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

UPDATE {{table "schema_version"}} SET version = 10, migrated_at = clock_timestamp();
