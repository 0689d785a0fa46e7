// Package brokersuite tests broker adapters with processes that are killed, real servers
// and a real database. It kills workers just before COMMIT, and between COMMIT and the
// acknowledgement. It kills the broker and the database while workers run, breaks
// connections, and stops workers that have many messages. It also checks that timers wait for
// the backlog of a pause.
//
// The test package of an adapter has one TestMain and one test:
//
//	func TestMain(m *testing.M) { os.Exit(brokersuite.Main(m, open)) }
//
//	func open(ctx context.Context, url string) (broker.Source, error) {
//		return kafkabroker.OpenSource(ctx, url)
//	}
//
//	func TestProcesses(t *testing.T) {
//		brokersuite.Run(t, brokersuite.Fixture{
//			Shared:  servers.Kafka,
//			Start:   func(t testing.TB) *servers.Server { return servers.StartKafka(t, servers.Options{}) },
//			Prepare: func(t testing.TB, server string) brokersuite.Subscription { … },
//			Lease:   2 * time.Second,
//		})
//	}
//
// The worker processes are the test binary, started again: see package subprocess. Tests
// that need no processes are in package brokertest.
package brokersuite
