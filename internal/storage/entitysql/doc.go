// Package entitysql has what the stores share about the versions of entities: PostgreSQL's
// statement that raises them, and the audit entry of a reset.
package entitysql
