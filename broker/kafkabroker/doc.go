// Package kafkabroker receives messages from Apache Kafka and publishes to it. A source is
// a member of a consumer group or of a share group.
//
//	app := service.New(store)
//	url := "kafka://127.0.0.1:9092/orders/inventory"
//	source := service.OpenSource(ctx, app, kafkabroker.OpenSource, url)
//	app.Consume("inventory", source, takeStock)
//
// Without the package service, give the result of [OpenSource] to worker.New.
// [NewSource] takes a [SourceConfig] instead of a URL. Several sources of one group share its
// partitions.
//
// # Message IDs and keys
//
// A message's ID and Source are the CloudEvents attributes in the headers ce_id and
// ce_source. In structured mode (content-type application/cloudevents+json) the value has
// them. Kafka has no header of its own for an ID. Coordinates are topic/partition/offset@ID
// with the topic's ID. So they differ for a message that a producer sent twice, and for a
// topic that was deleted and created again.
//
// The record's key is the OrderingKey, and decides the partition. Without a key, the
// OrderingKey is the attribute partitionkey. A key that is no text (not UTF-8, or with NUL)
// becomes "hex:" with its bytes in hexadecimal; publishing the message turns it back into
// those bytes. An event, which has ID, Source and Type, is published with the attribute as
// well.
//
// # Headers and values
//
// Headers keep their order, their repetitions and their bytes. A record without a value is
// a tombstone, which deletes its key in a compacted topic. It becomes a message with an
// empty payload and TombstoneHeader; see Tombstone. A record with an empty value becomes a
// message with an empty payload and without that header. A message that was received in
// structured mode is published in binary mode, with the content type of its data.
//
// # Acknowledgements
//
// Kafka keeps one offset for each partition: everything before it is done. So the source
// commits only up to the first unsettled message, for many messages together. If all
// earlier messages are settled, Ack returns when the broker has the commit. Otherwise Ack
// returns at once, and the message is committed later, together with the earlier ones. If
// the process ends before that, the message comes again (Capabilities.AckInOrder).
//
// Kafka can't take a message back. Nack delivers it again from memory after the delay.
// Later messages are delivered meanwhile, but not committed. If SourceConfig.MaxAhead
// messages wait for their commit, the partition is paused.
//
// # Backlogs
//
// Partitions and topics take turns, so that one backlog holds up no other messages. All
// consumer groups of a process together fetch about 64 MiB ahead, counted after
// decompression. Each source also needs the memory for one whole batch of a producer. A
// batch above 32 MiB ends the source, unless Options has a larger kgo.MaxDecompressBatchBytes.
// As it is sent, a batch must be below 100 MiB.
//
// The rest of a batch that doesn't fit is fetched again. With backlogs in 100 partitions and
// batches of 1 MB, the broker sends each batch about four times. Smaller batches or more
// processes avoid that. A partition that has room again can wait 250 ms for a running fetch,
// which limits a process to roughly 200 MB of messages a second.
//
// # Rebalances
//
// Handlers don't delay heartbeats, so a delivery has no time limit. When a partition goes to
// another member, the source waits up to SourceConfig.Drain for the worker's messages, and
// commits the finished ones. The other deliveries are lost (Delivery.Lost). The source
// sends no commit in the name of a generation that no longer has the partition. If the
// group has removed this member, it refuses the commit: ErrLost. All members of a group
// should use the same partition assignor; this package uses cooperative-sticky.
//
// The worker's log and its Stats.Lost call such a delivery a lost lease, as with every broker.
// In a consumer group, the lease is the assignment of the partition. So a lost lease usually
// means a rebalance. It costs the message no attempt, and the partition's next owner gets the
// message again.
//
// A member that ends without closing leaves a mark in the group's offsets. The next member
// then reports the first messages as perhaps delivered before (Delivery.Attempt). The
// worker needs this to find messages that kill their process.
//
// # Share groups
//
// A ShareSource (protocol=share in the URL) is a member of a share group (KIP-932). Its
// members share the messages of a partition: there can be more workers than partitions, and
// a message that fails holds up no other. There is no order. It needs Kafka 4.2, where a
// fetch returns no more messages than it asks for. EnsureShareGroup changes the group's
// settings: by default, a new group starts at the end and also reads uncommitted messages.
//
//	source, err := kafkabroker.OpenSource(ctx, "kafka://127.0.0.1:9092/orders/inventory?protocol=share&ensure=true")
//
// The broker locks each message for the member that gets it (ShareConfig.Lock). Extend
// renews the lock. The broker releases it when the connection is lost. Each acknowledgement
// is confirmed; it waits for the running fetch, up to 50 ms if no new message arrives. Only
// Ack accepts a message; fetching more messages does not. Nack has the broker deliver the
// message again at once. For a delay, the worker parks the message in the database.
//
// The broker counts deliveries, including those to a process that died. After
// ShareConfig.Deliveries it gives the message up: 5 unless it is configured, at most 10.
// The message is then lost, or in the group's dead letter topic
// (errors.deadletterqueue.topic.name, Kafka 4.4). The limit can't be removed. So the worker
// parks a message in the database when half of its deliveries are used up, and never
// rejects one. Package worker says what can still be lost.
//
// The broker gives each member its own partitions while there are enough. A member that
// does not fetch would keep its partitions from the others. So if Receive is not called for
// as long as a lock lasts, the source leaves the group until the next call. It keeps the
// messages that it has.
//
// Coordinates are those of a consumer group. A share group can't go back: after a restore
// of the database nothing is noticed (ShareSource is no Positioner). ShareConfig.Start says
// where the group starts in a partition. kafka-share-groups.sh --reset-offsets changes its
// offsets while it has no members. If retention deletes unread messages of a share group, a
// worker notices the loss only at its start.
//
// # Lost messages
//
// Retention can remove messages before the group got them. The source logs this as an
// error, reports it to SourceConfig.OnLoss, and continues with the first message that the
// topic has. If Start is Refuse, Receive returns an error instead.
//
// The same happens if the brokers lose the end of a partition, for example when all its
// replicas fail. The group stores the leader's epoch beside its offset. With it, the source
// continues exactly where the partition changed, and skips no new message.
//
// If a topic is deleted and created again, the source continues with the first message of
// the new topic, and reports the rest of the old one as lost. While the topic does not
// exist, Receive returns an outage.
//
// A topic's copy in another cluster also has another ID. If MirrorMaker has copied the group's
// offset, the source goes on there; see [Source.UseClaims]. If it can't tell a copy from a new
// topic, Receive returns an error that says how to set the offset. Without copied offsets, a
// consumer that has taken over from another program searches only 100 messages of each
// partition for a claim. If it finds none, or has never taken over, it reads the partition as a
// new one. A message without an ID that comes again in the copy becomes a second dead letter.
//
// If the broker has forgotten a group's offsets (offsets.retention.minutes), a worker goes
// on from the positions in its database; see [Source.Resume]. Without them, the group looks
// like a new one, and [Start] applies.
//
// # Going back after a restore
//
// Positions are the committed offsets by topic/partition. A second position,
// topic/partition/log, has the topic's ID and the leader's epoch, which say for which log
// the offset is valid. Rewind sets the group's offsets when it has no members, and the
// messages that the topic still has are delivered again. If the brokers have lost records
// before a position, the group starts where the partition changed. If the topic was created
// again, it starts at its beginning. In a copy, it starts where the group went on after the move.
//
// # Publishing
//
// The publisher is an idempotent producer with acks=all. It does not create topics: for an
// unknown one it returns ErrUnroutable. A message that is not confirmed within
// PublisherConfig.Timeout has failed, but may have been stored. Batches follow
// max.message.bytes when it changes. If the user may not describe configurations, or the server
// doesn't, Kafka's default of 1 MiB is assumed.
//
// Keys go to the partitions that Kafka's Java client would choose. Beside producers of other
// libraries, set PublisherConfig.Partitioner. Until then, a topic whose keys clearly follow their
// rule gets no message.
//
// A broker accepts or refuses a whole batch. Refused messages are sent again one by one, so
// that one bad message does not fail the others.
//
// # What to set on the cluster
//
//   - replication.factor 3 and min.insync.replicas 2: otherwise an acknowledged message can
//     be lost with one broker
//   - unclean.leader.election.enable=false, the default
//   - retention.ms above the longest time for which a consumer may be down
//   - yekbar.Config.Retention above the sum of retention.ms and segment.ms. Kafka removes
//     whole segments, so a message can get that old. The worker refuses less than
//     retention.ms, and warns if it is below the sum (Capabilities.LongestRedelivery), or if
//     a topic is only compacted or has no time limit
//   - offsets.retention.minutes also above the longest time for which a consumer may be
//     down
//   - message.timestamp.type=LogAppendTime if you need the broker's time of a message;
//     otherwise only the producer's clock tells that it is older than the claims
//   - the final number of partitions: keys move when you add some
//   - for share groups, share.coordinator.state.topic.replication.factor 3 and
//     share.coordinator.state.topic.min.isr 2, the defaults: that topic has the accepted
//     messages
package kafkabroker

// To read the code, begin with the overview at the top of source.go.
