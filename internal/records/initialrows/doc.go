// Package initialrows finds out whether the rows that migrations write are missing, and has
// the SQL that puts them back. These initial rows are:
//
//   - the version of the tables,
//   - the installation's ID, from which the IDs of outgoing messages and the keys of effects derive,
//   - the lanes of the outbox,
//   - on MariaDB and MySQL, the rows that lock ordering keys.
//
// They are missing after a TRUNCATE, and in a dump of the schema only. But they are also missing
// while a restore is still loading. Workers must not start then, because claims are missing too.
// So [Inspect] also looks for signs of a restore.
package initialrows
