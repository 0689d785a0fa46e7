// Package sqlbroker keeps queues in a table of a database, so that no broker is
// needed. It works with PostgreSQL, MariaDB, MySQL
// and SQLite (3.37 or newer), through database/sql. The table is one of Yekbar's:
// create it with yekbar migrate, or with a store's Migrate.
//
//	db, err := sqlstore.Open("pgx", url) // or sql.Open
//	b, err := sqlbroker.New(db, schema.PostgreSQL, sqlbroker.Config{})
//	source, err := sqlbroker.NewSource(ctx, b, sqlbroker.SourceConfig{Queue: "orders"})
//	app := service.New(store)
//	app.Consume("inventory", source, takeStock)
//	…
//	publisher, err := sqlbroker.NewPublisher(b, sqlbroker.PublisherConfig{})
//	err = publisher.Publish(ctx, ms)          // in a transaction of its own
//	err = publisher.PublishTx(ctx, tx, ms...) // in yours
//
// # Queues
//
// A message's Topic names its queue. A queue needs no creation, and keeps its
// messages until a source receives them. PublisherConfig.Topics turns a misspelt
// name into an error.
//
// All sources of a queue share its messages. For several subscriptions, publish a
// copy to a queue for each of them, in one call. The copies may have the same ID,
// because each queue has its own consumer.
//
// # Identity and headers
//
// Each field of a message has a column. ID, Source and headers are received byte
// for byte as they were published, and headers keep their order. Coordinates are
// the queue and the position, which is the number of the row in the table.
//
// # The database
//
//   - Any *sql.DB can be used, with or without sqlstore's guard. Its connection
//     pool needs more connections than the handlers use. Otherwise the extension of
//     a lease waits until a handler has ended.
//   - SQLite has one writer. No lease can be extended while a handler's transaction
//     is open, so handlers must be shorter than the lease.
//   - A message that is too large for the database fails with broker.ErrTooLarge,
//     like one above PublisherConfig.MaxSize. On MariaDB and MySQL that limit is
//     max_allowed_packet.
//   - On PostgreSQL, a transaction that stays open for hours, anywhere in the
//     database, makes each poll slower: deleted rows stay in the table, and the
//     poll reads them.
//
// # After a restore of the database
//
// Sources with SourceConfig.Keep can deliver acknowledged messages again, from a
// given position. Messages that were acknowledged before that time are deleted. If
// queue and claims are in the same database, a restore takes both back to the same
// moment.
package sqlbroker

// To read the code, begin with the overview at the top of source.go.
