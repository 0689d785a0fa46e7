// Package schema has the migrations of Yekbar's tables, and the code that its SQL
// stores share. It never connects to a database.
//
// # For users
//
// Usually the command yekbar migrate, or a store's Migrate, creates the tables. Then you need
// this package only to name a [Dialect] or other [Names].
//
// [SQL] and [Statements] return the migrations, for a migration tool of your own.
// [CheckVersion] says whether this release can use the tables. [Names], [Dialect],
// [Version] and the constants with the tables' names belong to them.
//
//	up, err := schema.SQL(schema.PostgreSQL, schema.Names{}, 0, schema.Version)
//
// # For Yekbar only
//
// Everything else is internal to Yekbar, and may change in any release: the classes
// of databases' errors, the encoding of messages in text columns, the rules for
// deleting old claims, and the SQL that repairs a table.
package schema
