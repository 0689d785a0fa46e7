// Package yekbar makes a message that is delivered twice take effect once.
//
// A broker that delivers "at least once" delivers some messages again. A
// [Consumer] recognises them, because it records each message in the same
// database transaction that makes the message's change:
//
//	BEGIN
//	INSERT the claim: the consumer's name and the message's ID, which are a primary key
//	call the handler, which makes the change
//	COMMIT
//	acknowledge the message
//
// If the process dies before COMMIT, nothing is stored, and the next delivery
// does the work. If it dies after COMMIT and before the acknowledgement, the
// next delivery finds the claim and changes nothing.
//
//	consumer, err := yekbar.NewConsumer("inventory", store, takeStock, yekbar.Config{})
//	…
//	result, err := consumer.Process(ctx, m) // if err is nil, acknowledge the message
//
// Only what the handler writes through its transaction takes effect once. An
// HTTP call, an e-mail or a write to another database can happen twice. The
// package effect makes such calls after COMMIT.
//
// # What you need
//
//   - [NewConsumer] makes a [Consumer] from a name, a [Store], a [Handler] and a
//     [Config]. [JSON] makes a handler that gets the decoded payload.
//   - [Consumer.Process] takes a [Message] and returns a [Result].
//   - A handler's error says what follows: see [Permanent] and [RetryAfter].
//   - [FromJSON] reads the ID, the type or the ordering key from the payload.
//   - [EntityFromJSON] keeps an old version of a state from overwriting a newer one.
//   - [ClaimTx] writes the claim in a transaction of your own, without a Consumer.
//
// The stores are store/pgxstore, store/sqlstore, and store/memstore for tests. The
// package worker gives a broker's messages to a Consumer. The package outbox sends
// messages from a transaction. The package httpkey makes HTTP requests with an
// Idempotency-Key header take effect once. The package service puts these parts
// together, and runs them.
//
// # What you can skip
//
// Authors of stores implement the interfaces whose names end in Store or Session. They
// need the types that these use, such as [Claim], [Features] and [HeldMessage]. Also for
// them are [Checker], [Validator], [Migrator], [PoolGuard], [Connected], [CheckOutside],
// [OfferTx], [JoinTx] and [WantedVersion].
//
// Authors of operators' tools begin with [OperatorStore], [Find] and
// [IfVersion]. To change this code, read docs/architecture.md in the repository.
//
// # Words
//
//   - Claim: the database row that records a message for one consumer.
//   - Duplicate: a message whose claim another delivery has already committed.
//   - Attempt: one transaction that tries to apply a message.
//   - In flight: another transaction is handling the same message right now.
//   - Held: the database keeps the whole message. It is either parked (a worker
//     tries it again later) or dead (a dead letter: a person decides).
package yekbar
