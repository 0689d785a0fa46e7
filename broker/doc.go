// Package broker has the interfaces between Yekbar and a message broker. An
// adapter implements them; you open a [Source] or a [Publisher] and pass it on:
//
//	source, err := natsbroker.OpenSource(ctx, "nats://127.0.0.1:4222/ORDERS/inventory")
//	…
//	w, err := worker.New(source, consumer, worker.Config{})
//
// A Source returns deliveries. A [Delivery] is one message that the broker has lent
// to this process. The broker delivers the message again, here or elsewhere, unless
// it is acknowledged before its lease ends.
//
// [Capabilities] says what a broker can do. What it can't do, the worker does with
// the database: for example, it parks a message that must be tried again later.
//
// You can write an adapter for another broker: the package brokertest tests every
// rule that is written here. The guide is docs/adding-a-broker.md.
// No method is added to these interfaces before version 2: new abilities become
// optional interfaces, such as [Stamped] and [Positioner].
package broker
