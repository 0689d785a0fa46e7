// Package sim runs the whole system under faults, in virtual time, and checks the
// guarantees of docs/reference/guarantees.md and docs/reference/guarantees-sending.md.
//
// One seed chooses a configuration, a workload and faults. One to four processes run a
// worker, a worker of effects, one of timers, a relay, a consumer of the relay's output, and an HTTP
// handler with keys. People change held messages, deploy releases and restore the database.
// First comes a storm of faults, then a calm in which everything must get done. The checks
// run at each commit, acknowledgement, publication and call. Each refusal, warning and alarm
// must come when it is due, and never without a cause.
//
//	seeds.go      runs seeds, and tells the story of one that fails
//	occasions.go  counts the seeds that reach a rare case
//	config.go     the configuration of a seed
//	world.go      the course of one run
//	checks.go     the guarantees
//	progress.go   how soon healthy items must get done; bursts that could hold them up
//	workload.go   messages, and the handler
//	write_back.go a row that handlers read and write back
//	copies.go     copies of a failing message in several processes
//	last.go       what a handler is told about its attempt
//	fields.go     ordering keys in the payload, and ignored messages
//	hanging.go    a function of the configuration that hangs
//	tenants.go    messages that belong to another shard
//	outbox.go     the relay's table and destination
//	destinations.go  another service with the same outbox, which must be refused
//	effects.go    the payment provider
//	timers.go     timers that messages set, move and cancel
//	reuse.go      handlers that try the ID of another message
//	links.go      the links of rows and effects to their causes, and of keys to their messages
//	requests.go   HTTP clients
//	operator.go   people who replay, correct, discard and restore messages
//	erase.go      messages that are erased, or expire
//	reset.go      tables that a test has reset
//	skip.go       a person who skips an offset, and clears the alarm
//	takeover.go   a subscription that another program has consumed before
//	restore.go    a database that goes back to a backup; a broker that is rewound
//	alarm.go      workers that find the restore; alarm_pauses.go has people who pause and resume then
//	dump.go       a restored database that shows that it is a copy
//	recover.go    a person who runs yekbar recover
//	pause.go      people who pause one consumer, or everything
//	command.go    commands, which fail and are repeated
//	release.go    the names and settings of a release
//	deploy.go     rollouts and rollbacks
//	mistakes.go   wrong releases, which must be refused
//	rename.go     claims that move to another name
//	settings.go   the settings that the database remembers
//	warnings.go   the causes of warnings
//	limit.go      a broker that gives a message up after some deliveries
//	pin.go        a process that goes on with messages that another one has got
//	window.go     a broker with a window of unacknowledged messages
//	push.go       a client that passes its messages to package push
//	webhooks.go   a sender that never repeats an event
//	flood.go      more of these events than the handlers can apply
//	process.go    processes, which are killed, frozen and stopped
//	standstill.go what a frozen process may log
//	network.go    the faults of a call
//	silence.go    calls that never return
//	database.go   the database, as a process reaches it
//	source.go     the broker, as a process reaches it
//
// # Adding a feature
//
// Name it in features. Let its calls pass through call, so that they meet faults. Give it
// items, check them in checks.go, and plant a bug in package planted that the check finds. Give that
// bug the features with which a hundred seeds find it.
// A new warning needs its cause in warnings.go.
//
// # Why the checks have no races
//
// Virtual time moves only while every goroutine waits. Each request and each answer takes
// at least a nanosecond. So the checks have learned of a commit before any other process
// can act on it. Never hold the world's lock while time passes.
//
// # Not covered
//
//   - PostgreSQL, MariaDB, Vitess, real adapters, and clocks that differ.
//   - Workers of earlier releases of Yekbar, imports, and a second restore.
//   - A release that makes other keys runs only its checks. It would apply copies again.
//   - During the rename of an effect, calls that wait under different names have no order.
//   - Only an idle worker survives a restore.
//   - A message may be lost after its last delivery, because faults can keep every process
//     from storing it. The check is that no worker runs it without having tried that.
//   - A frozen process reaches nothing, but its timers run. So it is told of its freeze.
//   - If the broker delivers a message while an earlier one is out of the worker's hands,
//     the order of that earlier one is not checked.
package sim
