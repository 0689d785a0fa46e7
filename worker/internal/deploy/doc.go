// Package deploy finds the mistakes of a deploy that would apply messages twice, or not at all.
//
// A claim is found by the consumer's name and by the message's claim key, which comes from
// Config.ID and Config.Scope. A release that changes either finds none of the earlier claims, and
// no statement fails. So a starting worker compares itself with what the database remembers, and
// refuses such a change until a person has confirmed it.
//
// # The checks
//
// The worker calls these methods of [Checks] before its first message, in this order:
//
//   - [Checks.CheckShard] refuses a consumer on a shard that checks no tenant (shard.go).
//   - [Checks.CheckSettings] refuses a Config.ID or Config.Scope that would find no claims
//     (settings.go).
//   - [Checks.CheckRivals] refuses a second consumer of the same queue (rivals.go).
//   - [Checks.CheckImportedInbox] refuses a subscription that begins before the claims that were
//     imported from another program (imported_inbox.go).
//   - [Checks.CheckNewConsumer] refuses a rename without Config.FormerNames (new_consumer.go), and a
//     consumer whose claims are in other tables (other_tables.go).
//   - [Checks.Register] refuses a changed subscription, and moves the claims of
//     Config.FormerNames (rename.go). That may take long, so [Checks.CheckSettingsAgain] follows.
//   - [Checks.CheckForEdit] refuses an edited ID function (other_keys.go).
//   - [Checks.StoreSettings] stores the settings, and warns of risky changes (settings.go). Then
//     CheckRivals runs once more.
//
// [Checks.CompareWithImport] needs messages, and gets the first ones. [Checks.FollowRenames] and
// [Checks.WatchRivals] are repeated while the worker runs. The check for a restored database is in
// package restore.
//
// # Adding a check of the start
//
// Write a method of Checks, in a file of its own:
//
//	func (c *Checks) CheckSomething(ctx context.Context) error  // can refuse the start
//	func (c *Checks) WarnOfSomething(ctx context.Context)       // only warns, and runs once
//
// Then call it in worker/prepare.go: from Worker.startSteps if it can refuse the start, or from
// Worker.warnAtStart if it only warns. Add it to the list above.
//
//   - To refuse the start, return an error that says what to do.
//   - To warn, use [Config.Warnings]. Raise is for a state, and lasts until Clear. Saw is for an
//     event, and ends by itself.
//   - A check that can refuse returns the errors of the store and the broker, or wraps them with
//     %w. During an outage the worker calls the method again, so it must be safe to repeat.
//   - The store may lack an ability. Its field in [Config.Can] is nil then.
//   - Put the check after CheckSettings if it needs [Remembered]. Put a refusal before Register if
//     you can: nothing has been moved then, and the previous release still runs.
package deploy
