// Package natsbroker receives messages from NATS JetStream and publishes to it.
//
//	app := service.New(store)
//	url := "nats://127.0.0.1:4222/ORDERS/inventory"
//	source := service.OpenSource(ctx, app, natsbroker.OpenSource, url)
//	app.Consume("inventory", source, takeStock)
//
// Without the package service, give the result of [OpenSource] to worker.New.
// For a connection of your own, use [NewSource]:
//
//	nc, err := natsbroker.Connect("nats://127.0.0.1:4222")
//	js, err := jetstream.New(nc)
//	source, err := natsbroker.NewSource(ctx, js, natsbroker.SourceConfig{Stream: "ORDERS", Durable: "inventory"})
//
// To publish, use [OpenPublisher]. The package needs nats-server 2.10 or later.
//
// # Message IDs
//
// A message's ID and Source are the CloudEvents attributes ce-id and ce-source.
// Without ce-id, the ID is the header Nats-Msg-Id. In structured mode (content type
// application/cloudevents+json) the payload has the attributes. The ordering key is
// the attribute partitionkey.
//
// The official Go SDK of CloudEvents does not percent-encode attributes, and sends
// structured events without a content type. To receive from it, set
// SourceConfig.Verbatim, or for structured mode SourceConfig.Structured. It does not
// decode attributes either: it reads our subject "ART 7" as "ART%207".
//
// # Headers
//
// A received message has all headers that were sent, including those of CloudEvents
// attributes, except instructions to the server such as Nats-TTL or Nats-Rollup.
// Headers that the server adds, such as Nats-Sequence, are included; no publisher
// sends them on, whatever its broker. Publish does send instructions that a program
// sets. If an event names its content type only in ce-datacontenttype, the message
// also gets the header content-type.
//
// The client library keeps headers in a map: names are sorted, and the values of one
// name keep their order. Values keep their bytes. NATS can't carry a value that
// contains a line break, or that begins or ends with a space or tab: Publish refuses
// such a message instead of changing it.
//
// # Lost messages
//
// A stream's limits or a purge can remove messages before the consumer got them.
// Each source that receives logs this once and reports it to SourceConfig.OnLoss.
// A purge while no source is open goes unnoticed. Two cases are less exact, because a
// removed message has no subject any more. A consumer with a subject filter learns
// how many messages may be lost at most. If its stream's retention is not limits, it
// learns only of messages that had waited for two seconds. If the stream's limits keep
// messages for less than two seconds, it can be warned although it has lost none.
//
// A power cut can cost a stream its last messages. A source reports that too. If the consumer would
// skip the new messages that get their sequences, Receive creates it again with an earlier start.
// That needs the rights to delete and create consumers; without them, Receive fails. If the workers
// fail together with the server, they may know none of the lost messages. The loss is then found
// only while the stream is still shorter than the consumer's place.
//
// Messages that newer values of their subject have replaced are logged too, but raise no alarm in
// the worker. This applies to a stream with rollups or with a max_msgs_per_subject of 1. With limits
// retention it applies up to 64, unless a purge or another limit may have removed them.
//
// A consumer that EnsureConsumer creates has no limit of deliveries, unless you set
// MaxDeliver. [Source.Risks] names the settings that can drop a message before it is
// acknowledged: max_deliver, memory storage, and some limits of streams whose retention
// is not limits.
//
// # Publishing
//
// The server also confirms messages that it does not store. So Publish first checks
// whether a stream with interest retention has a consumer for the subject; if not,
// the message fails with broker.ErrUnroutable.
//
// The server drops a message whose ID it has seen recently. If the original was
// removed from a stream with limits retention, Publish sends the message again so
// that it is stored. With other retentions acknowledged messages are removed too, and
// the message counts as sent.
//
// A full server, account or stream that refuses new messages is an outage: publishing
// waits until there is room. So is a full subject, unless the stream keeps its messages
// for ever.
//
// # Taking over from another consumer
//
// With SourceConfig.StartAfter, or start_after in a URL, a new consumer gets the messages
// that an old one would have got next, including its unacknowledged ones. Messages that
// the old one has given up after max_deliver, or has received without acknowledgements,
// don't come again. By default the new consumer has the old one's subjects, and keeps a
// max_ack_pending of 1. The old one is never changed. The worker needs no TakesOver.
//
// These cases are refused, and the error says what to do:
//
//   - The old consumer is missing, has a client, or has deliveries within their ack_wait.
//   - It has acknowledged a message after one that is still unacknowledged.
//   - It lacks one of the new subjects, or is still skipping to the last message of each.
//   - The stream is a work queue.
//   - The new consumer exists with another start.
//
// Keep the option for as long as the old consumer exists. If that is used again, Receive
// fails within about two seconds, and no source opens. Messages that both services have got
// until then can take effect twice. After the old consumer is deleted, the option may stay.
// It needs the rights $JS.API.CONSUMER.INFO.STREAM.OLD and $JS.API.STREAM.MSG.GET.STREAM,
// or $JS.API.DIRECT.GET.STREAM for a stream with allow_direct.
//
// # Going back after a restore
//
// The subscription's position is a sequence of the stream, together with the
// stream's creation time. If a stream was deleted and created again, all its messages
// come after the old positions. In a mirror of the same name, or a stream that was restored
// from a backup, the old positions still hold. A stream with sources numbers its messages anew,
// and counts as a new stream. Rewind creates the durable consumer again with
// another start. This needs a stream with limits retention. Other retentions delete
// acknowledged messages: there, a database that was restored to an earlier moment
// goes unnoticed.
//
// # Leases
//
// A delivery's lease is the consumer's AckWait. The source requests only as many
// messages as Receive asks for, so that no backlog builds up in a buffer of the client
// library while AckWait runs.
//
// An acknowledgement names stream, consumer and sequence. When the consumer is
// deleted, alone or with its stream, its deliveries are lost at once. Otherwise they
// could acknowledge messages of a new stream with the same name.
//
// # Slow networks
//
// On a connection from [Connect], bytes that move are a sign of life. An answer that waits behind
// large messages is not overdue. The server has its own limits: write_deadline, and AckWait.
// Set both so that 16 MiB get through in that time.
//
// # Order
//
// By default all sources of a consumer share its messages, and a redelivered message comes after
// newer ones. With SourceConfig.SingleActive, or single_active=true in a URL, the server pins one
// source, the owner. The others stand by. The owner resets the consumer to its oldest
// unacknowledged message whenever it may lack one: when it gets the pin, when a delivery's number is
// missing, and after Nack. Acknowledged messages after that one come again.
//
// Deliveries then have no lease of their own and no count. The owner renews its pin also while
// nobody calls Receive. If the pin ends, all its deliveries are lost. Close hands the pin over at
// once. After a crash, a standby takes over when the consumer's PinnedTTL and AckWait have passed.
// An owner that can't reach its database stays the owner until you stop it.
//
// A new owner treats all messages that the server had delivered as redeliveries. If it ends before
// they have all come again, the next owner takes the rest for first deliveries. Such a message may
// get one more attempt, or crash one more process before the worker recognises it as the cause.
//
// This needs nats-server 2.14, a consumer with the priority policy pinned_client and without
// max_deliver, and the rights $JS.API.CONSUMER.RESET.STREAM.DURABLE and
// $JS.API.CONSUMER.UNPIN.STREAM.DURABLE. A consumer with replicas needs 2.14.10 or a later 2.14,
// or 2.15.3 or later. The other releases can skip messages after a reset.
//
// # What to set on the server
//
//   - On the stream: set max_age, max_bytes and max_msgs above what arrives while the
//     consumer may be down. Or set discard to new: then publishers wait instead.
//   - On the consumer: explicit acknowledgements, no backoff, no headers_only, no
//     priority groups except for SingleActive. Leave max_deliver unlimited: each crash,
//     restart and lost lease counts, and the server never delivers a message again that
//     has reached it.
//   - For a user with few rights: a source publishes to $JS.API.STREAM.INFO.STREAM,
//     $JS.API.CONSUMER.INFO.STREAM.DURABLE, $JS.API.CONSUMER.MSG.NEXT.STREAM.DURABLE
//     and $JS.ACK.STREAM.DURABLE.>, and subscribes to _INBOX.> and
//     $JS.EVENT.ADVISORY.*.DELETED.>. Without the last one it notices a deleted
//     consumer up to two seconds later. To notice a restored database at its start, a
//     worker needs $JS.API.STREAM.MSG.GET.STREAM, or $JS.API.DIRECT.GET.STREAM for a
//     stream with allow_direct. A publisher uses STREAM.NAMES, STREAM.INFO and
//     CONSUMER.LIST; without these rights it trusts every confirmation.
package natsbroker

// To read the code, begin with the overview at the top of source.go.
