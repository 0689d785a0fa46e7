package txsetting

// DurableSQL is a condition for PostgreSQL that is always true. As its effect, the COMMIT of its
// transaction waits for the disk, even if the session has synchronous_commit = off. Other values
// of that setting stay.
//
// Each statement has it whose row somebody relies on after COMMIT. A message is acknowledged then,
// a request is answered, a call begins, or a relay publishes the row. A crash of the server must
// not take such a row back.
const DurableSQL = `CASE WHEN pg_catalog.current_setting('synchronous_commit') = 'off'
  THEN pg_catalog.set_config('synchronous_commit', 'on', true) IS NOT NULL ELSE true END`
