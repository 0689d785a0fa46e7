// Package pgxstore is Yekbar's store for PostgreSQL 13 and newer. It works over
// a pool of pgx, and gives handlers a pgx.Tx.
//
//	pool, err := pgxstore.Open(ctx, os.Getenv("DATABASE_URL"))
//	…
//	store := pgxstore.New(pool, pgxstore.Config{})
//	err = store.Migrate(ctx)
//	…
//	app := service.New(store)
//	app.Consume("inventory", source, takeStock)
//	return app.Run(ctx)
//
// The package service is the usual way to run consumers, the outbox and effects. Use
// yekbar.NewConsumer and worker.New instead if your program starts and stops each part itself.
//
// # Reaching the transaction
//
// Only the writes of the message's transaction take effect once.
//
//   - In a handler, use its argument, the pgx.Tx. This is the usual way.
//   - In a repository that holds the pool, use [From].
//   - If a repository takes an interface, as sqlc's code does, give it [Joining] instead of the pool.
//   - Without a message, [Store.InTx] runs a transaction with the same checks.
//
// # Round trips
//
// A message takes two round trips to the server, and those of the handler's own
// statements: BEGIN and the claim travel together, and so do COMMIT and the
// statements that the handler gave to [Queue]. A message of a
// yekbar.StatementHandler takes one round trip.
//
// Outbox messages are queued too. Planning an effect takes one round trip, and the
// statements that are queued by then travel with it.
//
// A worker with a backlog saves one more: the next message's BEGIN and claim
// travel with COMMIT. Each message still has a transaction of its own. The
// connection then stays out of the pool, for 100 ms at most, and less if others
// need it. Behind a pooler it stays out for 5 ms. That is not done if
// the pool has a PrepareConn, BeforeAcquire or
// AfterRelease of yours, or with [Config].NoClaimAhead.
//
// # The handler's transaction
//
// A handler can use all methods of pgx.Tx except Commit and Rollback. Begin sets
// a savepoint, and the statements SAVEPOINT, ROLLBACK TO and RELEASE work as
// usual.
//
// Only the store begins and ends the transaction. It refuses Commit, Rollback,
// and statements that would do so, with a *yekbar.BoundaryError. The message then
// fails, even if the handler ignores the error. Nothing is sent to the server.
// A COMMIT can hide from this check: behind Conn, in a procedure, or in a text
// of several statements. After these, the store compares the transaction's ID
// before it commits.
//
// After a failed statement the store commits only if the handler rolled back to
// a savepoint. After the handler has returned, every use of the transaction
// fails with yekbar.ErrTxDone.
//
// A pool from [Open], or with [Guard], refuses a handler's write through the pool instead
// of its transaction. A consumer needs such a pool, unless Config.AllowUnguarded is set.
//
// # Tests
//
// The example [UnitTest] tests a handler without a database. The package yekbartest
// tests it on PostgreSQL, with faults.
//
// # The connection string
//
// All query modes of pgx work (default_query_exec_mode). Behind PgBouncer with
// transaction pooling, use cache_describe, exec or simple_protocol, or set
// PgBouncer's max_prepared_statements (1.21 and newer). Check reports a wrong
// setting where it can detect it.
//
// The store sets idle_in_transaction_session_timeout and statement_timeout for each transaction,
// so that a frozen or vanished process loses its locks, at the latest 15 seconds after the handler's
// deadline. The idle limit doesn't count while a request or an answer is half sent. For that case
// set tcp_keepalives_idle, tcp_keepalives_interval and tcp_user_timeout, on the server or in the
// connection string's options parameter. InTx gets a limit for its statements only if its context has
// a deadline. Give one to your own statements too: if the server goes silent, a statement without a
// deadline keeps its place in the pool.
//
// # COMMIT
//
// COMMIT may take up to 15 seconds. Cancelling the caller's context does not
// interrupt it. If its outcome is unknown, the store closes the connection and
// returns yekbar.ErrCommitUnknown. It is safe to process the message again: if COMMIT had
// succeeded, the next attempt finds the claim and reports a duplicate.
//
// The server may still run the transaction of a lost connection. So the store's
// next transaction first terminates that backend. It finds the backend by an
// advisory lock with a random key, which each transaction takes (pg_locks,
// pg_terminate_backend).
//
// A notice that arrives with the answer to COMMIT also makes the outcome
// unknown. PostgreSQL sends one when somebody cancels the wait for synchronous
// replication (its manual, "Planning for High Availability"). Don't hide these
// notices with a client_min_messages above warning. To see them, the store sets
// pgproto3's Frontend.Trace during COMMIT, which ends a trace of your own. It
// doesn't see them while it confirms a duplicate, counts attempts, or works for
// a relay.
//
// # The rest of the store
//
// What doesn't happen for each message is done by the code of the package sqlstore, over the same
// pool: migrations, checks, the outbox's relay, pruning, and the operator's methods. Their errors
// begin with "sqlstore:". They need a goroutine of database/sql, which ends some time after the
// Store is no longer used.
//
// [UnitTest]: https://pkg.go.dev/github.com/yekbar-go/yekbar/store/pgxstore#example-package-UnitTest
package pgxstore

// To read the code, begin with transaction.go, which follows a message from BEGIN
// to COMMIT. These files have the details, in the same order:
//
//	sql.go, claim.go                    the claim; only its own key means "duplicate"
//	duplicate.go, claim_parked.go       messages that have a claim already
//	handler_tx.go, savepoint.go,
//	rows.go, queue.go, plan.go          the handler's pgx.Tx, which sees failed statements and refuses COMMIT
//	from.go, joined_tx.go               the way from a repository to that pgx.Tx
//	commit.go                           COMMIT, also one that gets no answer
//	commit_checks.go, notices.go        the checks before COMMIT, and a warning in its answer
//	rollback.go                         ROLLBACK, and closing a connection
//	ahead.go, pipeline.go               the next message's claim, which travels with COMMIT
//	lost_backends.go                    ending the transaction of a lost connection
//	unresolved.go                       finding out whether its handler had committed by itself
//	hold.go, held_row.go                parked messages and dead letters
//	effects.go                          effects: calls to other systems, which the transaction only plans
//	one_trip.go                         the shorter way of yekbar.NewStatementConsumer
//	errors.go, pool.go, readonly.go     whether the message or the database is to blame
//	common.go, outbox_queue.go          the methods that sqlstore implements
