// Package broker has the interfaces between Yekbar and a message broker. An
// adapter implements them; you open a [Source] or a [Publisher] and pass it on:
//
//	app := service.New(store)
//	url := "nats://127.0.0.1:4222/ORDERS/inventory"
//	source := service.OpenSource(ctx, app, natsbroker.OpenSource, url)
//	app.Consume("inventory", source, takeStock)
//
// Without the package service, give the source to worker.New. If your broker has no adapter, the
// package push makes a source of the code that already receives your messages.
//
// A Source returns deliveries. A [Delivery] is one message that the broker has lent
// to this process. The broker delivers the message again, here or elsewhere, unless
// it is acknowledged before its lease ends.
//
// [Capabilities] lists a broker's abilities. The worker uses the database in place of missing
// abilities: for example, it parks a message that must be tried again later.
//
// A wrapper of a Source, a Delivery or a Publisher needs the method Unwrap() any, which returns
// what it wraps. Otherwise it hides the optional interfaces, and with them the check for a
// restored database, for example. A worker refuses such a source, and a relay warns of such a
// publisher. A wrapper of a Delivery is not checked. To hide the interfaces on purpose, return nil.
//
// A wrapper that changes the IDs of messages, or drops messages, also needs the methods of
// [Positioner], which must do the same to acknowledged messages. Otherwise a starting worker can't
// tell a restore from these changes, and starts. yekbar.Config.ID and Config.Ignore are simpler.
//
// You can write an adapter for another broker: the package brokertest tests every
// rule that is written here. The guide is docs/inside/adding-a-broker.md.
// No method is added to these interfaces before version 2: new abilities become
// optional interfaces, such as [Stamped] and [Positioner].
package broker
