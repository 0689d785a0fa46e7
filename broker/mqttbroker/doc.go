// Package mqttbroker receives from and publishes to an MQTT 5 server, with QoS 1.
//
//	app := service.New(store)
//	url := "mqtt://127.0.0.1:1883/orders/%23?client_id=inventory-1"
//	source := service.OpenSource(ctx, app, mqttbroker.OpenSource, url)
//	app.Consume("inventory", source, takeStock)
//
// Without the package service, give the result of [OpenSource] to worker.New.
// [NewSource] takes a [SourceConfig] instead of a URL:
//
//	source, err := mqttbroker.NewSource(ctx, mqttbroker.SourceConfig{
//		Servers: []string{"mqtt://127.0.0.1:1883"}, ClientID: "inventory-1", Filters: []string{"orders/#"},
//	})
//
// # Identity
//
// A message's ID, Source, Type, Subject, Time and OrderingKey are CloudEvents
// attributes. MQTT 5 carries them as user properties without a prefix (id, source,
// …). In structured mode (content type application/cloudevents+json) they are in
// the payload. MQTT itself has no message IDs: a message without the user property
// id is set aside.
//
// # Sessions
//
// The server keeps a session for each client ID. It holds the messages for that
// client, also while it is not connected, for SourceConfig.SessionExpiry. So each
// process needs a client ID of its own, and must use it again after a restart.
//
//   - If a second client connects with the same ID, it takes the session over. The
//     first one ends with ErrTakenOver, because reconnecting would take the session
//     back. Mosquitto 2.0.11 doesn't tell the reason and only closes the
//     connection. Then the two clients take the session from each other, at the
//     pace of Connection.Reconnect. This is logged as an error.
//   - If a session is gone, and no other process of the consumer has got its
//     messages, the worker reports a loss.
//   - A session keeps its subscriptions. If you change Filters or Group, the source
//     ends the old ones when its worker has started. A message outside Filters is a
//     dead letter, unless FormerSubscriptions names its subscription.
//
// By default each process gets every message, and the claims drop the copies. So a
// process may stop for good, and its session just expires.
//
// In a shared subscription ($share/GROUP/FILTER) the server assigns each message to
// a member of the group as soon as it is published. Mosquitto also assigns messages
// to members that are not connected. So a member that stops leaves the group, if
// another one stays, and a killed member must be started again. Mosquitto forgets
// shared subscriptions in a restart. The worker reports that as a loss.
//
// # What to set on the server
//
//   - Allow QoS 1. With QoS 0 only (Mosquitto: max_qos 0),
//     neither a source nor a publisher starts.
//   - Keep sessions as long as SessionExpiry. In Mosquitto, set persistence true,
//     and persistent_client_expiration to a longer time.
//   - Let a session hold all messages that may arrive while a process is away.
//     Mosquitto drops messages above max_queued_messages, 1000 by default.
//   - Let publishers use QoS 1: a message with QoS 0 is delivered once or not at
//     all.
//
// The worker parks a backlog in the database, so that the server drops nothing
// behind a slow handler. That fails if a message is too large for the database, and on
// SQLite, where a running handler keeps the worker from storing anything.
//
// Mosquitto saves its state when it stops, and every autosave_interval, 30 minutes
// by default. If it is killed, it loses everything that it has confirmed since.
//
// # Errors
//
// While a source runs, every refusal of the server is an outage: the source tries
// again, and no attempt counts. At the start, NewSource says what to change.
// errors.go has the meaning of every reason code.
//
// # After a restore of the database
//
// MQTT has no leases, no count of deliveries and no dead letters, and it doesn't
// keep acknowledged messages. After a restore of the database, ask the publishers
// for everything that they have sent since the backup.
package mqttbroker

// To read the code, begin with the overview at the top of source.go.
