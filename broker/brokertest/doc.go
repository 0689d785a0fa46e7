// Package brokertest is the test suite for broker adapters: every adapter of
// Yekbar runs it, and so should yours.
//
// A [Fixture] tells the suite how to open sources and publishers for a new,
// empty subscription:
//
//	func TestSource(t *testing.T) {
//		brokertest.Run(t, func(t *testing.T) *brokertest.Fixture {
//			return &brokertest.Fixture{ … }
//		})
//	}
//
// The suite tests what package broker demands of a Source, a Delivery and a
// Publisher. Of the optional features it tests those that the source declares in
// its Capabilities. Then it runs workers with the adapter, and lets them die. Each
// check is a subtest, and its name is the guarantee that it tests.
//
// Give the subscription a short lease, of one or two seconds: many checks wait
// until a lease has ended. If the Fixture lacks what a check needs, the check is
// skipped and says why.
package brokertest
