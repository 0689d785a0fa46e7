// Package schema has the migrations of Yekbar's tables. It never connects to a database.
//
// Usually the command yekbar migrate, or a store's Migrate, creates the tables. Then you need
// this package at most to name a [Dialect], which sqlstore also does.
//
// [SQL] and [Statements] return the migrations, for a migration tool of your own.
// [CheckVersion] says whether this release can use the tables. [Names], [Version] and the
// constants with the tables' names belong to them.
//
//	up, err := schema.SQL(schema.PostgreSQL, schema.Names{}, 0, schema.Version)
package schema
