package sqlscan

// After SET LOCAL ROLE in a handler, Yekbar's own statements on PostgreSQL would lack the
// rights to its tables. So the stores send LoginRole before them. If that returns a row,
// they send RoleBack afterwards. That costs one to three round trips, in handlers that
// change a setting.
//
// It doesn't work if a function or a named prepared statement sets the role, after SET
// SESSION AUTHORIZATION, while rows are open, in a transaction that the user began, or over
// a *sql.DB without the guard. The error then has RoleAdvice.
//
// The role belongs to the whole transaction. So a statement from another goroutine could
// run with the login's rights while Yekbar writes.
//
// Other settings stay as the handler left them. search_path doesn't matter.
// statement_timeout also limits Yekbar's statements, and after SET TRANSACTION READ ONLY
// they fail.
const (
	// LoginRole changes to the role that has logged in, and returns the one before. It does
	// nothing if the two are the same, or if that role may not write claims. $1 is the schema.
	LoginRole = `SELECT role, pg_catalog.set_config('role', 'none', true)
FROM (
  SELECT pg_catalog.current_setting('role') AS role
  FROM pg_catalog.pg_class c
  JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
  WHERE current_user <> session_user AND n.nspname = $1::pg_catalog.text AND c.relname = 'processed_messages'
    AND pg_catalog.has_table_privilege(session_user, c.oid, 'INSERT')
  OFFSET 0
) earlier`
	// RoleBack changes to the role $1.
	RoleBack = `SELECT pg_catalog.set_config('role', $1::pg_catalog.text, true)`

	// RoleAdvice explains why PostgreSQL denies one of Yekbar's own statements.
	RoleAdvice = "the current role lacks a right to Yekbar's tables, which yekbar doctor names; after SET ROLE, send RESET ROLE before Yekbar writes, or grant the right to that role"
)
