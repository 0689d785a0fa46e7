// Package redisbroker receives messages from Redis Streams and publishes to them.
//
//	app := service.New(store)
//	url := "redis://127.0.0.1:6379/orders/inventory?ensure=true"
//	source := service.OpenSource(ctx, app, redisbroker.OpenSource, url)
//	app.Consume("inventory", source, takeStock)
//
// Without the package service, give the result of [OpenSource] to worker.New.
//
// With a client of go-redis of your own, such as one for Sentinel or a cluster:
//
//	err := redisbroker.EnsureGroup(ctx, client, redisbroker.SourceConfig{Stream: "orders", Group: "inventory"})
//	source, err := redisbroker.NewSource(ctx, client, redisbroker.SourceConfig{Stream: "orders", Group: "inventory"})
//
// It needs Redis 6.2 or later, or Valkey. On an older server a source does not start, and
// Publish returns an outage that names the version.
//
// # URL
//
//	redis://USER:PASSWORD@HOST:PORT/STREAM/GROUP?option=value
//
// rediss:// uses TLS. The default port is 6379. A single word before the @ is a password, as
// for redis-cli. The path never has the number of a database: that is the option db.
// Sources and publishers have these options:
//
//   - db (0), timeout (5s, for connecting and for each answer) and pool (the most
//     connections; 10 for each CPU)
//   - payload_field (data; * makes all fields one JSON object)
//   - username, password, password_file and password_env
//   - with rediss, tls_ca, tls_cert, tls_key, tls_server_name and tls_insecure (see package
//     brokerurl)
//
// A source also has lease (30s), id_field, remove_consumers (10m) and ensure (false: the
// group must exist). With ensure=true, start (0) says where a new group starts. A publisher
// also has max_len (0: never trim), create_streams (false), max_size and allow_volatile (false).
// These options are fields of SourceConfig and PublisherConfig.
//
// A password file is read again for each connection. The user needs these commands, the
// first ones on the stream's key: XADD, XREADGROUP, XGROUP, XINFO, XPENDING, XCLAIM,
// XRANGE, XREVRANGE, XACK, EXISTS, EVALSHA and EVAL. It works without all others. CONFIG GET
// makes MaxSize the server's limit. Source.Risks uses INFO and PTTL, and Source.QueueIDs
// and NewPublisher use INFO.
//
// # Message IDs
//
// A message's CloudEvents attributes are fields of the entry: ce-id, ce-source, ce-type,
// ce-subject, ce-time, and ce-partitionkey for the ordering key. In structured mode (a
// field content-type with application/cloudevents+json) the payload has them. Entries of
// other producers have none of these fields: SourceConfig.Payload and ID name the fields
// with the payload and the ID. All other fields are headers. They keep their order, their
// repetitions and their bytes. CloudEvents has no binding for Redis; this one is that of
// HTTP without percent-encoding.
//
// # Leases
//
// Redis never delivers an entry again by itself. A source claims entries that were not
// settled or extended for SourceConfig.Lease. It looks for them at least once a second,
// with XPENDING IDLE, which costs the server more if more entries are pending. Extend
// renews the lease.
//
// XACK acknowledges an entry whoever owns it. So each acknowledgement first checks, in the
// same script, that the entry still has the owner and the count of this delivery. A late
// acknowledgement returns broker.ErrLost and acknowledges nothing.
//
// An entry that is given back gets an idle time with which its lease ends when the delay is
// over. If the delay is longer than the lease, the source renews the idle time until then.
// If its process dies, the entry is delivered after a lease.
//
// Each source is a consumer with a name of its own, yekbar-HOST-PID-RANDOM. Close gives
// back its entries and removes the name. The names of killed processes are removed once
// they have no pending entries (SourceConfig.RemoveConsumers).
//
// # Lost messages
//
// Trimming a stream (MAXLEN, MINID, XTRIM, XDEL) removes entries even if a group has not
// read or not acknowledged them. The source notices entries that were delivered and not
// acknowledged. It delivers each of them without a message: Delivery.Message returns
// ErrTrimmed. The worker stores it as dead, where `yekbar dead` shows it. It is logged as
// an error, and counted by Source.Trimmed when it is acknowledged. Then it leaves the
// pending list.
//
// Since Redis 8.2, trimming and deleting can also remove the entries from the pending lists
// (DELREF). The source can't notice this: if a process dies, its messages are lost without
// a trace. Trim with ACKED instead, which keeps entries that a group has not acknowledged.
//
// If the server's memory is full, it deletes whole streams if maxmemory-policy is one of
// allkeys-…, and streams with a time to live if it is one of volatile-…. Set it to
// noeviction: then publishing waits.
//
// Entries that were removed before the group read them are never delivered. Source.Risks
// finds them until the group reads on; after that, the server keeps no reliable trace. Redis
// 6.2 does not count entries. There, Risks can mostly say only that some may be lost, and it
// misses XDEL, and trimming before the group's first read.
//
// If the server restarts without appendonly yes, it loses the stream and the group. So a
// publisher refuses a server that has neither this log nor a replica. With
// appendfsync everysec the server loses the last second if its machine fails. If only its process
// is killed, it can lose up to two seconds, because it also answers while it waits for a
// slow disk. Acknowledgements are lost as well. Acknowledged messages then come again, and
// the claims make them duplicates. Published messages are lost, and the outbox's relay can't
// notice that. If this matters, set appendfsync to always.
//
// A failover, by Sentinel or in a cluster, loses the same: all that the replica had not
// copied. No setting prevents that, because the master confirms before it copies.
// min-replicas-to-write only limits it to about min-replicas-max-lag (10 s).
//
// If the group does not exist any more, the worker ends with ErrNoGroup. Nothing creates
// the group again by itself.
//
// # What to set on the server
//
//   - appendonly yes, and appendfsync always if no message may be lost
//   - maxmemory-policy noeviction: some other policies delete whole streams when the memory
//     is full. Publish then returns an outage until there is room
//   - min-replicas-to-write, if the server has replicas
//   - Whatever trims the stream must keep the entries that arrive while a consumer may be
//     down
//
// # Order and clocks
//
// A group reads the stream in order, and its consumers share the entries. No consumer gets
// all messages of a key (there is no key affinity). If you need order by key, use one
// stream for each shard of keys, and one process for each stream.
//
// ReceivedAt is the time in the entry's ID, by the server's clock. If a producer makes IDs
// of its own, it is the time in those, or unknown if that is before the first release with
// streams.
//
// # Going back after a restore
//
// The stream is one partition. Its position is the ID of the first entry that is not
// acknowledged. Rewind moves the group (XGROUP SETID), and includes pending entries.
// Trimmed entries don't come again.
//
// Only the time in the IDs tells a deleted stream from a new one with its name. Stop the
// workers before you delete a stream whose producers choose the IDs, or whose server's
// clock was set back: a late acknowledgement could hit a new entry with the same ID.
package redisbroker

// To read the code, begin with the overview at the top of source.go.
