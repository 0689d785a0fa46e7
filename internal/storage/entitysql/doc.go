// Package entitysql has the stores' shared code for the versions of entities: PostgreSQL's
// statement that raises them, and the audit entry of a reset.
package entitysql
