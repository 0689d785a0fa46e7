// Package worker runs a consumer over a source: it receives messages from a
// broker, has the consumer process them, and acknowledges each one after its
// COMMIT.
//
// Most programs don't make a worker themselves. They pass a [Config] to
// service.Consume, and package service runs the worker together with effects, the
// outbox's relay and the health endpoints. Use this package directly if your program
// starts and stops its parts itself:
//
//	w, err := worker.New(source, consumer, worker.Config{})
//	…
//	err = w.Run(ctx) // returns when ctx has ended and every message is settled
//
// To read the code, begin with the map and the words at the top of worker.go.
//
// # No message is lost
//
// The worker acknowledges a message in two cases only: its change was
// committed, or the database has stored the whole message. The message's claim
// says which: applied, parked (the worker tries it again later) or dead (a
// person decides). The one exception is a message that yekbar.Config.Ignore skips. It changes
// nothing, so it is acknowledged even if it can have no claim.
//
// A duplicate is acknowledged without calling the handler, because its claim shows
// that one of these has happened. After a COMMIT without an answer, the worker
// acknowledges nothing until another attempt has found or made the claim.
//
// # Failures
//
// A message that fails is tried again after Config.Backoff. For a short delay
// (up to Config.ParkAfter) it stays in the worker, which extends its lease.
// For a longer delay, or when many messages wait, it is parked in the database.
//
// Failed attempts are counted in the database, for all workers together. Only
// the message's own failures count, not outages, shutdowns or missing tables.
// After Config.MaxAttempts the message is dead. It is dead at once if the error
// is permanent, if it can't be decoded, if it has no usable ID, or if its ID
// was used with another payload, type or origin.
//
// # Crashes
//
// If the process dies before COMMIT, the database rolls back both the claim and the
// change. If it dies between COMMIT and the acknowledgement, both stay. Either way the broker
// delivers the message again, and it takes effect once.
//
// A message that the broker delivers again may have killed its process. It runs
// beside others, but the database records that it began. If its process ends then,
// the message is a suspect, and runs alone from now on. After Config.MaxCrashes
// processes that ended while it ran alone, it is dead. So by default such a message
// ends five processes. It delays the others, but never makes them dead.
//
// # Delivery limits
//
// Some brokers give a message up after a number of deliveries
// (broker.Capabilities.MaxAttempts), and each crash counts for every message that
// the process had. So the worker parks a redelivered message that has used up half
// of the limit, and acknowledges it. The message is due at once.
//
// Any handler could kill the process, so none begins until such messages are stored.
// More of them may be on their way, after one was stored and after the start. Handlers
// then wait for up to half a second, or up to three seconds if the broker delivers
// nothing. A steady trickle of such messages must not stop all work. So once handlers
// have waited for 30 seconds in all, they spend at most a tenth of their time waiting.
//
// The broker can still drop a message that is too large for the database, or whose
// remaining deliveries all end before it is stored. With [Strict], nothing is parked.
// Run logs this at its start, with the risks that the source finds (broker.Examined).
//
// # Senders that give up
//
// The sender of a webhook waits only for seconds, and may never send the message again
// (broker.Capabilities.SenderGivesUp). So the worker receives such messages at once, also
// while it is busy or a person has paused it. It parks those that it can't apply within
// their lease. A message stays in the worker until it is stored, even if the lease has ended.
//
// # Acknowledgements in order
//
// With some brokers, one old delivery holds up all later acknowledgements
// (broker.Capabilities.AckInOrder). The worker parks such a delivery. If the broker would drop
// messages meanwhile (broker.Windowed), the worker receives them all at once, and also stores
// a message whose handler still runs.
//
// # Order
//
// With [ByKey], messages of one ordering key are handled one after the other.
// When the first one must be tried again later, it is parked, and so are the
// messages behind it. So no other key waits.
//
// The worker also parks the messages of a key that fill it, if their handler takes
// 20 ms or more. Beyond about 5,000 it parks them only as they get done, and other
// keys wait again.
//
// # Tenants and other workers
//
// With yekbar.Config.Tenant, a tenant whose messages hang gets only half of the
// handlers. Its other messages wait in the database, which costs them no attempt.
//
// The workers of a process divide the connections of their database pool. So a
// consumer that waits for a lock leaves some to the others, and to requests.
//
// # Outages
//
// While the database is unavailable, the worker fetches nothing. It keeps its
// messages, extends their leases, and tries one message at a time until the
// database answers. While the broker is unavailable, the worker tries again to
// receive. [Worker.Health] reports both.
//
// After 30 s of a database outage or a self-pause, the worker gives its deliveries
// back, once: other processes may be well. It doesn't if the broker limits deliveries,
// acknowledges in order or assigns keys to processes, or with Config.SingleProcess. If
// messages have ordering keys, it does so only while it knows of a second worker.
//
// # When every message fails
//
// If the database refuses Config.EnvironmentLimit different messages in a row
// (a migration is missing, for example), or the handler fails for
// Config.FailureLimit different messages in a row, the messages are not the
// cause. The consumer then pauses itself: it parks those that fail or have just
// died, counts no attempts, and reports itself as unhealthy. It tries one message
// at a time, unless the errors are permanent: a good message may wait behind a
// burst of bad ones. The first success ends the pause. The pause for a failing
// handler outlasts a restart. The pause for the database begins anew.
//
// If the failed messages have three or more ordering keys, the messages that wait
// behind them count towards these limits too.
//
// Some messages still die in a pause, because no repair of the handler would help them.
// Examples are a conflict, a missing ID, and a message that may have taken effect.
//
// Only messages that died as "attempts" or "permanent" since the last success are
// parked again. A process that has had no success also takes those of other
// processes from the last hour.
//
// Up to 5,000 messages with permanent errors are parked at full speed. After a
// success, each is dead at its next permanent error. Other errors slow the worker
// down, because a service that the handler needs may be overloaded. But the more
// messages have failed, the faster it tries the next, up to about 70 a second and 5,000
// messages. It stays slow after yekbar.RetryAfter, and for unclear calls of effects that
// may be repeated for less than an hour. For messages
// that yekbar.JSON or yekbar.ByType can't read, see Config.FailureLimit.
//
// In a pause, a bad message holds up its ordering key until a message of another
// key succeeds, or a person discards it. With [Strict] it holds up all others, and
// the messages that were parked again are applied out of order.
//
// # Checks at the start
//
// Run refuses to start if the tables don't fit this release, if the consumer's
// name belongs to another subscription, or if the database was restored to an
// earlier moment than the broker ([yekbar.ErrBehindBroker]). Run also ends with
// that error when the database goes back while the worker runs, as in a
// failover to a standby that lacks the last COMMITs.
//
// At the start, a restore shows only if the broker keeps acknowledged messages, as Kafka,
// NATS JetStream and Redis streams do. With RabbitMQ, SQS or MQTT, only a worker that runs
// through the restore notices it. So after any restore, run yekbar recover.
//
// # Shutdown
//
// When ctx ends, the worker fetches nothing more and gives back the messages
// that haven't begun. Running handlers may finish within Config.Grace. After
// that their context is cancelled, and their messages are given back. A handler
// that ignores its context is reported as stuck, and its change is not
// committed.
//
// # Housekeeping
//
// The worker also deletes claims that are older than the consumer's retention,
// in small steps, and stores how far the consumer has acknowledged. It counts
// parked and dead messages for [Worker.Stats], stores statistics for each minute unless
// Config.NoMinutes is set, deletes old links between messages, and carries out
// Config.ExpireCopies and Config.ExpireDead.
package worker
