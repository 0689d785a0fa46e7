// Package rabbitbroker receives from and publishes to RabbitMQ with AMQP 0-9-1.
//
//	app := service.New(store)
//	url := "amqp://shop:secret@127.0.0.1:5672/?queue=orders&ensure=true"
//	source := service.OpenSource(ctx, app, rabbitbroker.OpenSource, url)
//	app.Consume("inventory", source, takeStock)
//
// Without the package service, give the result of [OpenSource] to worker.New.
// [NewSource] takes a [SourceConfig] instead of a URL.
//
// Use quorum queues, which are the default: they are replicated, and they count
// deliveries. For a classic queue set SourceConfig.Type.
//
// # Identity and topic
//
// A message's ID and Source are the CloudEvents attributes in the headers
// cloudEvents:id and cloudEvents:source, or cloudEvents_id and so on. Without such
// an ID, the property message-id is the ID; Publish sets it too if the ID fits into
// its 255 bytes. In structured mode (content type application/cloudevents+json) the
// attributes are in the payload. The ordering key is the attribute partitionkey.
// Type and Time come from the properties type and timestamp if CloudEvents has
// none. The server has no ID of its own for a message, so deliveries have no
// coordinates.
//
// A Topic is a routing key. With the default exchange it is the name of a queue,
// with PublisherConfig.Exchange that exchange decides. A queue that is bound with
// several keys has several topics. A dead-lettered message may have another topic
// than the one with which it was published.
//
// # Order
//
// On a queue with x-single-active-consumer, one source receives at a time. On another queue,
// sources with SourceConfig.SingleActive arrange that themselves, with an exclusive queue
// named QUEUE.yekbar-lock. [Source.OrderRisks] reports what can still change the order.
//
// # What the server can drop
//
// Since RabbitMQ 4.0 a quorum queue drops a message after 21 deliveries by default.
// Each crash, lost connection and acknowledgement timeout counts for every
// prefetched message. Before 4.3, giving a message back counts too. A queue that the
// source creates has no such limit by default.
//
// For an existing queue, Capabilities.MaxAttempts has the limit, and [Source.Risks]
// says how to remove it. Risks also reports a queue that expires, messages that
// expire, a full queue that drops its oldest messages, and dead letters that are sent
// at most once. It can't see the server's policies. Before RabbitMQ 3.10 it can't see
// a delivery limit either.
//
// # What to set on the server
//
//   - consumer_timeout (30 minutes) is how long a delivery may stay unsettled, in a
//     buffer or in a handler. Set SourceConfig.AckTimeout to the same value. The
//     source can't read it from the server; after a timeout the log names it.
//   - In a cluster, set net_ticktime = 20 on all nodes. A queue goes on assigning
//     messages to the consumers of a vanished node until the other nodes have given
//     it up, by default after 60 to 75 s. An idle source doesn't notice that its own
//     node has lost the cluster, unless the node closes the connection.
//   - Stop the workers before you delete a quorum queue to create it with other
//     settings. RabbitMQ 3.10 may fail to tell their consumers, which then receive
//     nothing until their connection is closed.
//   - A user that only receives needs the right to read the queue. With the right to
//     configure it, the source can read its arguments. Ensure also needs the right
//     to write.
//
// # Errors
//
// NewSource and NewPublisher return an error if the server refuses them: a person
// must change something. If the server refuses something that has worked before, it
// is an outage (broker.ErrOutage). For example, a node that restarts says that a
// queue doesn't exist. A refused login is always an outage, because the server only
// closes the connection. errors.go has the meaning of every reply code.
//
// # After a restore of the database
//
// RabbitMQ doesn't keep acknowledged messages. So Yekbar doesn't notice that a
// database was restored to an earlier moment, and can't have messages delivered
// again. Publish the lost messages again.
package rabbitbroker

// To read the code, begin with the overview at the top of source.go.
