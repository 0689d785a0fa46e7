// Package outbox publishes messages if, and only if, the transaction that added
// them commits.
//
// [Outbox.Add] writes a message into a table, in a handler's transaction or in
// one of your own. A [Relay] reads the committed messages, and publishes them.
//
// # The usual way
//
// The package service makes the outbox, and runs the relay beside your consumers:
//
//	app := service.New(store)
//	box := app.Outbox(publisher)
//	...
//	err := app.Run(ctx)
//
// In a handler, or in the store's InTx, add messages to the transaction:
//
//	err := box.AddJSON(ctx, tx, "orders.accepted", order.ID, order)
//
// # When to take another way
//
//   - The payload is not JSON, or the message needs headers or an ID: [Outbox.Add].
//   - The message must wait: [Outbox.AddAfter] or [Outbox.AddAt].
//   - Concurrent transactions add to one key, and their order matters: [Outbox.AddOrdered].
//   - You commit the transaction yourself: call [Outbox.Nudge] afterwards, so that the
//     message doesn't wait for the next poll.
//   - Topics go to different publishers: RelayConfig.Routes.
//   - A consumer answers requests: [NewReplier].
//   - Another process publishes, such as yekbar relay: service.Service.OutboxWithoutRelay.
//   - Your program doesn't use the package service: [New], [NewRelay] and [Relay.Run].
//
// Any number of relays may run side by side. To read the relay's code, begin with the overview in
// relay.go.
//
// # Guarantees
//
// Each message of a committed transaction is published at least once. A message
// of a transaction that was rolled back is never published. A message counts as
// sent when the broker has confirmed it and has routed it somewhere. If a relay
// crashes before it has recorded that, the next relay publishes the message again.
// A message that is published again has the same ID.
//
// # Order
//
// Each added message gets a position. The messages of one OrderingKey are
// published to one destination in the order of their positions; a repeat of an
// earlier message may follow. Messages without an OrderingKey have no order.
//
// A key has no order across several destinations. If one of them refuses a
// message of the key, the later messages for the others wait too.
//
// If two transactions add to one key at the same time, either may come first. A
// message whose transaction commits late may follow messages with higher
// positions. Where that matters, let the second transaction wait for the first
// before it adds: because both change the same row, or by [Outbox.AddOrdered].
//
// # Outages
//
// An outage of a destination, or of one of its topics, counts no attempts. The
// relay tries again now and then, and goes on with other destinations and
// topics.
//
// Some servers answer a bad message as if they had an outage. So the relay sends
// a message alone if the server has hung up on it (broker.ErrHungUp), or if it
// meets outages while others of its topic get through. If it keeps failing
// then, its attempts count.
//
// Two outages look like bad messages, and so cost attempts. One is that of a part
// of a topic, such as a partition of Kafka, while the other parts take messages.
// The other is a server that hangs up on every message, while only one message
// can be sent.
//
// An error that the publisher marks with yekbar.Permanent makes the message dead
// at once. A pause that it asks for by yekbar.RetryAfter is kept.
//
// # IDs
//
// A message without an ID gets one. In a handler the ID is derived, so that a
// handler that runs again gives its messages the same IDs. That holds even if a
// failover lost the first run's commit after its messages had been published.
// The ID depends on:
//
//   - the installation, a random ID in the database's tables,
//   - the consumer, and the identity of the message that it handles,
//   - the new message's topic, type and ordering key,
//   - how many messages with these three the attempt has added before.
//
// A request of httpkey whose key was pruned gets other IDs when it comes again. A
// received message mostly gets the same ones: effect.Effect.Plan lists the cases.
//
// If a handler may add other messages when it runs again, or add messages of the
// same topic, type and key in another order, give them IDs of your own. Outside
// a handler the ID is a random UUID, version 7 (RFC 9562).
//
// Take your own IDs, and the ordering keys of messages with derived IDs, from the
// request. A random value or a row's number changes when the request runs again after a
// restore, and the receiver then applies the message twice. A row's number can also go to
// another request, whose message then has an old ID.
//
// [Outbox.Add] refuses an ID if it sees that the receiver would lose or double the message.
package outbox
