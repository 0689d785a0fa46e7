CREATE OR REPLACE FUNCTION {{table "claim_guard"}}() RETURNS void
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

UPDATE {{table "schema_version"}} SET version = 9, migrated_at = clock_timestamp();
