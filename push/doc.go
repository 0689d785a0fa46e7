// Package push puts a worker behind code that already receives its messages: the callback
// of a client library, a router, an HTTP handler, or a loop with checkpoints.
//
//	source, err := push.New(push.Config{Subscription: "ledger inventory", Loop: receive})
//	app := service.New(store)
//	app.Consume("inventory", source, takeStock)
//
// Without the package service, give the source to worker.New.
//
// Your code calls [Source.Handle] for each message, and acknowledges it only if the result is
// nil. The worker retries, keeps dead letters, obeys a pause, and deletes old claims.
//
// A [Publisher] is the other direction: it lets a relay send through one function.
//
// # Bad messages
//
// A message that fails is parked at once, unless worker.Config.ParkAfter is set. A conflict
// becomes a dead letter. Handle returns nil for both, so a caller that handles one message at
// a time goes on. It must still wait for a message that is too large for the database, or
// for which yekbar.Config.ID asks for a retry. Neither can be parked.
//
// # Credentials
//
// Headers with names such as Authorization, X-Api-Key or X-Gitlab-Token are not stored, and the
// handler doesn't get them. Add further names to yekbar.Message.Credentials.
//
// # Order
//
// The worker gets messages in the order of the calls, but later ones overtake a parked one.
// To prevent that for each ordering key, use worker.ByKey. It needs Config.KeyAffinity or
// worker.Config.SingleProcess. To prevent it for all messages, use worker.Strict, and set
// Config.Order to broker.Total.
//
// Simultaneous calls have no order: under overload, a new call can overtake one that is about to
// be given up. After an error, pass that message again before the later ones of its key.
//
// # After a restore of the database
//
// A source has no positions. So a starting worker doesn't notice a restore, and yekbar recover
// can't rewind the broker: use the broker's own tools. A checkpoint in the same database goes
// back by itself.
package push
