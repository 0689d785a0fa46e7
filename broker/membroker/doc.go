// Package membroker is a message broker in memory, for tests. It has leases,
// redelivery and counted attempts, and it fails when a test wants it to.
//
//	b := membroker.New(membroker.Config{Capabilities: membroker.Typical()})
//	err := b.Publisher().Publish(ctx, []*yekbar.Message{{ID: "m-1", Topic: "orders", Payload: order}})
//	…
//	app := service.New(store)
//	app.Consume("inventory", b.Source("orders"), takeStock)
//	…
//	b.SetOutage(true)
//
// A broker has only the abilities in Config.Capabilities. Without
// NackDelay it delivers a message again at once. Without ConfirmsAck it loses
// acknowledgements during an outage, and nobody is told. With AckInOrder,
// messages that were acknowledged while an earlier delivery was not are
// delivered again when the source closes.
//
// It uses the package time, and so works in testing/synctest.
//
// It keeps every message that was published. Its memory is free when the test
// drops the Broker.
package membroker
