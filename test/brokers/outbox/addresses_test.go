package outbox

import (
	"slices"
	"testing"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestPublishersShareAnAddressOnlyInOneCluster(t *testing.T) {
	servers.Long(t)
	for _, s := range sites {
		t.Run(s.name, func(t *testing.T) {
			addresses := func(t *testing.T, p place) []string {
				publisher, err := s.publisher(t.Context(), p.publisher)
				if err != nil {
					t.Fatal(err)
				}
				all := publisher.(broker.Addressed).Addresses()
				if err := publisher.Close(t.Context()); err != nil {
					t.Fatal(err)
				}
				return all
			}
			here := s.prepare(t, s.shared(t))
			first := addresses(t, here)
			known := func(address string) bool { return slices.Contains(first, address) }
			if second := addresses(t, here); !slices.ContainsFunc(second, known) {
				t.Errorf("one URL has the addresses %q and %q", first, second)
			}
			if s.start == nil || s.name == "SQS FIFO" || s.name == "SQL" { // their addresses name no server
				return
			}
			t.Run("another server", func(t *testing.T) {
				oneCluster := s.name == "Kafka" || s.name == "RabbitMQ" // their test servers all have one ID
				if other := addresses(t, s.prepare(t, s.start(t).URL())); slices.ContainsFunc(other, known) != oneCluster {
					t.Errorf("two servers have the addresses %q and %q", first, other)
				}
			})
		})
	}
}
