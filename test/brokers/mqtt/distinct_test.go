package mqtt_test

import (
	"slices"
	"testing"

	"github.com/yekbar-go/yekbar/broker/mqttbroker"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestOnlyMembersOfOneGroupShareAQueueID(t *testing.T) {
	t.Parallel()
	here := subscribe(t, servers.StartMosquitto(t, servers.Options{}).URL())
	there := subscribe(t, servers.StartMosquitto(t, servers.Options{}).URL())
	ids := func(c mqttbroker.SourceConfig, group string, filters ...string) []string {
		c.ClientID, c.Group, c.Filters = servers.UniqueName("client"), group, filters
		s, err := mqttbroker.NewSource(t.Context(), c)
		if err == nil {
			err = s.Close(t.Context())
		}
		if err != nil {
			t.Fatal(err)
		}
		return s.QueueIDs()
	}
	first := ids(here, "stock", "orders")[0]
	if !slices.Contains(ids(here, "stock", "returns", "orders"), first) {
		t.Error("two members of a group have no ID in common")
	}
	others := slices.Concat(ids(there, "stock", "orders"), ids(here, "mail", "orders"), ids(here, "stock", "returns"), ids(here, "", "orders"))
	if slices.Contains(others, first) {
		t.Errorf("the ID %q is among those of other subscriptions: %q", first, others)
	}
}
