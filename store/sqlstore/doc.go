// Package sqlstore is a yekbar.Store over database/sql. It works with
// PostgreSQL (pgx's stdlib, lib/pq), MariaDB and MySQL (go-sql-driver/mysql)
// and SQLite (modernc.org/sqlite, mattn/go-sqlite3):
//
//	db, err := sqlstore.Open("sqlite", "shop.db")
//	…
//	store := sqlstore.New(db, sqlstore.SQLite, sqlstore.Config{})
//	err = store.Migrate(ctx)
//	…
//	app := service.New(store)
//	app.Consume("inventory", source, takeStock)
//	err = app.Run(ctx)
//
// Consume, of the package service, is the usual way to run a consumer. If your own code
// receives the messages, pass the store to yekbar.NewConsumer instead.
//
// The store writes a claim, which is a row with the consumer's name and the
// message's ID, and calls the handler in the same transaction.
//
// database/sql keeps only two idle connections by default, and a worker then spends most
// of its time connecting. Call db.SetMaxIdleConns with at least the worker's concurrency.
//
// # Reaching the transaction
//
// Usually a handler writes through its argument, which is a real *sql.Tx. Otherwise:
//
//   - In a repository that is built once and holds the pool, call [From].
//   - For ent, bun, sqlx and code that begins transactions itself, [DB] makes a *sql.DB of the
//     handler's transaction.
//   - Without a message, [Store.InTx] begins a transaction under the same rules.
//
// # The guard
//
// Open puts a guard between database/sql and the driver. It watches handlers
// and nothing else:
//
//   - It refuses a handler's write through the pool instead of its transaction.
//   - It refuses what would end the transaction: Commit, Rollback, a COMMIT in
//     a text, and the statements before which MariaDB commits by itself. If a
//     procedure ends the transaction, the guard finds out afterwards.
//   - After a failed statement it executes nothing more and refuses COMMIT, as
//     PostgreSQL does. Only ROLLBACK TO a savepoint that was set before the
//     failure lets the transaction go on.
//   - It refuses a statement while rows are open, except on SQLite. That is the
//     message's failure, although drivers call it a bad connection.
//
// # PostgreSQL
//
// PostgreSQL aborts a transaction by itself, so only a consumer needs the guard there.
// With Config.AllowUnguarded, the store proves before COMMIT that the transaction is still
// the one with the claim, which costs a round trip. With the guard, the proof travels with
// COMMIT, and is sent only after a statement that could have ended the transaction.
//
// If somebody cancels a wait for a synchronous standby, COMMIT succeeds with a
// warning, and database/sql shows warnings to nobody. Use the package pgxstore
// where an acknowledged message must be replicated.
//
// # MariaDB and MySQL
//
// MariaDB 10.10 or newer, or MySQL 8.0.13 or newer, is needed. They measure
// Claim.Wait in whole seconds, rounded up; only MariaDB allows 0. The store reads
// a connection's isolation level when it first uses the connection. It sets the
// level of a transaction only if that one differs. So a handler must not change
// the level of its session.
//
// Give the tables that handlers change the engine InnoDB. A change of a table with MyISAM, Aria or
// MEMORY stays after a rollback, so a failed message becomes a dead letter. If the process dies
// first, the change is made twice. yekbar doctor lists such tables.
//
// On MySQL 8.0.19, repairing one of Yekbar's tables with ALTER TABLE can fail with error 1067. Run
// SET sql_mode = 'STRICT_TRANS_TABLES' first.
//
// # Galera
//
// A Galera cluster needs the guard. It switches on wsrep_sync_wait for reads. After
// preparing a statement it asks whether the transaction is still open, because a node can
// roll it back without an error. Once New was called, the guard does both also for
// transactions that you begin on the same pool. For reads outside of transactions, add
// wsrep_sync_wait=1 to the DSN.
//
//   - The question costs a round trip for each statement with arguments, or two in your own
//     transactions. With interpolateParams=true the driver prepares none of them.
//   - AddOrdered and Plan keep their order across nodes, but one transaction gets a deadlock
//     instead of waiting. Keys share 512 locks, so different keys can conflict too.
//   - httpkey answers 409 only within a node. Across nodes both requests run, one is rolled
//     back, and both get the same response.
//   - Sources of one queue table on several nodes take the same rows. After ten lost
//     conflicts in a row, a worker logs an outage of the broker.
//   - If a handler loses a conflict inside a procedure, and both nodes claimed in the same
//     microsecond, the message is applied once and also becomes a dead letter.
//   - The lock of Migrate doesn't reach other nodes. After all nodes have migrated at once,
//     MariaDB 10.11 can, rarely, stall the cluster for innodb_lock_wait_timeout: an applier and
//     a local transaction wait for each other. It logs "BF lock wait long", and COMMITs time out.
//
// Percona XtraDB Cluster gets the same protections, but the tests only imitate it. There the
// question takes two round trips, and Migrate takes no lock.
//
// # Vitess
//
// The pool's database is an unsharded keyspace, or one shard as in "shop:-80". It must have the
// tables itself, not through routing rules. The DSN needs no option. For shards, see [Keyspace].
//
// The store's transactions run with transaction_mode SINGLE, also where vtgate has MULTI or TWOPC.
// A write to a second shard fails with yekbar.ErrEnvironment. A read there fails too if the driver
// prepares it, and can let a later savepoint or Plan fail. Your other statements on the pool keep
// your settings.
//
// A transaction of your own gets that mode at its first ClaimTx, Add or Plan. Vitess doesn't notice
// if it has written to the store's shard and to another one before, so prefer [Store.InTx]. On a
// pool without the guard, the connection keeps the mode afterwards.
//
//   - The guard refuses a handler's USE, SET transaction_mode, and temporary tables.
//   - With a shard as the database, vtgate routes nothing. Sequences and lookup vindexes are not
//     filled. Each connection of the pool can keep one to the shard's MySQL: check max_connections.
//   - Your own CALL with arguments needs interpolateParams=true, and so does LIMIT ? on a shard.
//     That option also saves a query for each SELECT.
//   - By default a shard allows 20 transactions at once, for 30 s each, and 10,000 rows or 16 MiB
//     in a result. Keep Concurrency, Timeout, batches and payloads below that. The claim of a frozen
//     or cut-off process stays locked until those 30 s are over.
//   - Migrate changes tables directly, and Vitess ignores its limit on waits for a table. An open
//     transaction can therefore hold up all workers of the shard meanwhile.
//   - Vitess adds a statement's values to its errors. The store removes them in its transactions.
//
// # SQLite
//
// The store begins each transaction with BEGIN IMMEDIATE, whatever the DSN
// says, and runs one at a time in this process. So a handler must not wait for
// another transaction of the store's. On each connection the store sets
// journal_mode=WAL and synchronous=FULL.
package sqlstore
