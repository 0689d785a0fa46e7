// Package restore notices that the database has lost commits, so that the worker stops.
//
// # Why a restore loses messages
//
// A worker acknowledges a message after its COMMIT. A restore from a backup takes the database
// back to before that COMMIT. So does a failover to a standby that lags behind. The message's
// change and its claim are gone. But the broker has not gone back: it counts the message as
// acknowledged, and doesn't deliver it again.
//
// The database has also forgotten which calls its effects have made. They would make these calls
// again, and charge a customer twice, for example.
//
// # How a worker notices it
//
// At the start: [Detector.CheckPositions], in at_start.go. A position says how far the consumer
// has acknowledged in one partition, as a Kafka offset does. A running worker saves the broker's
// positions in the database every two seconds, so a restore takes them back too. A starting worker
// reads the messages between the saved positions and the broker's. After a crash, they all have
// claims. After a restore, they don't. Acknowledged messages without claims are called a gap.
//
//	messages:  1  2  3 | 4  5  6  7 | 8  9
//	claims:    x  x  x | x  -  -  - |          5, 6 and 7 are the gap
//	             saved position   the broker's position
//
// While it runs: [Detector.CheckAndSave], in while_running.go. The worker remembers some of its
// recent commits in memory (commits.go). Before it saves positions, it checks that the database
// still has the claims of these commits.
//
// The first check needs a broker that keeps acknowledged messages (a broker.Positioner). With any
// other broker, only a worker that runs through the restore notices it. The first check also misses
// messages that come after an unacknowledged message, messages without a usable ID, and messages
// from a time whose claims were already deleted for their age. A process that runs only
// effects asks no broker. So it can start, and repeat calls, before a consumer raises the alarm.
//
// # What the worker then does
//
//   - It refuses to start, or stops, with yekbar.ErrBehindBroker. The error names the command to
//     run (advice.go). A worker never rewinds the broker to get the lost messages.
//   - It raises the alarm: no effect of the database makes a call until the alarm ends (alarm.go).
//     A starting worker doesn't if another cause is as likely, such as a changed Config.ID (gap.go).
//   - It stores where the gap begins and ends (gap_record.go).
//
// # What a person does
//
//  1. Stop all workers, relays and HTTP endpoints.
//  2. Run yekbar recover. It rewinds the brokers, so that they deliver the lost messages again.
//  3. Start everything. If a broker can't rewind, have the senders send the messages again.
//     Messages whose claims have survived are duplicates, and change nothing.
//  4. Run yekbar recover --finish. It marks the calls that may have been made as unknown, and
//     resumes the effects. Then find out which of these calls were made.
//
// If nothing was restored, yekbar recover --nothing-restored accepts the stored gap and ends the
// alarm. docs/runbooks/restore.md has all steps.
//
// # What only looks like a restore
//
//   - Another program has consumed the subscription before (takeover.go).
//   - The broker has lost the subscription or its positions (resume.go).
//   - Somebody has deleted the claims, and nothing else (deleted_claims.go).
//   - A person has erased or corrected a message that was held without its ID. The broker's copy
//     then matches no stored message, so it looks lost.
//   - A message on Kafka has waited until the claims of later messages were pruned, and then the
//     worker was killed. If Kafka doesn't tell the age of those messages, their claims look lost.
//   - A wrapper of the source changes the IDs of messages, or drops messages (at_start.go).
package restore
