// Command soak measures how long a shop needs to recover from faults, and checks that it
// loses and doubles no order. It is a benchmark: no time makes it fail.
//
//	make soak
//	make soak BENCHFLAGS="--phases steady,idle"
//
// # Method
//
// The shop (shop.go) runs in three processes, with Yekbar's default timers. An order passes an
// HTTP key, the outbox, NATS, a consumer and an effect, which calls a stub of a payment
// provider. The stub takes 100 ms. PostgreSQL has durable commits, and each process reaches it
// through a proxy of its own.
//
// Customers (customers.go) order at their own pace, however slow the shop is. They send every
// tenth request twice, and repeat a failed one after a second. Backlogs are imported orders,
// which go straight to NATS and are not charged.
//
// A phase (phases.go) causes one fault, and ends when all its orders are finished. The phases
// of a series follow each other on one site: the shop with its own servers.
//
// The ledger (ledger.go) counts each step of each order. It learns them from the shop's own
// table, the stream and the stub. It asks Yekbar only for the dead letters.
//
// An order is late if it takes over 3 s. After an outage, the time to recover runs from the
// outage's end until the last late order is finished. Other faults leave a part of the shop
// working. Their time is the longest that an order took, except for those that are the fault.
// A busy machine adds to all times.
//
// # Silent hosts
//
// TestSilence (silence_test.go) uses the same shop, customers, provider and ledger for faults
// that drop packets, also on other databases and brokers. make silence runs it.
package main
