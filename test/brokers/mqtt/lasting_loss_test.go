package mqtt_test

import (
	"testing"

	"github.com/yekbar-go/yekbar/broker/mqttbroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestASessionThatIsGoneIsALoss(t *testing.T) {
	t.Parallel()
	url := servers.Mosquitto(t)
	for _, group := range []string{"", "inventory"} {
		c := subscribe(t, url)
		c.Group = group
		lab := brokersuite.NewLossLab(t, func(t testing.TB) *mqttbroker.Source { return newSource(t, c) })
		handle := func(number int) {
			lab.Start()
			publish(t, publisher(t, url), c.Filters[0], number, number)
			lab.AwaitAcked(1)
			lab.Stop()
		}
		handle(1)
		handle(2)
		lab.Want()

		must.Succeed(t, mqttbroker.RemoveSession(t.Context(), c.Connection, c.ClientID))
		handle(3)
		handle(4)
		lab.Want("no longer had it")
	}
}

// Mosquitto has not saved its sessions when it is killed.
func TestAServerForgetsTheSessionOfARunningWorker(t *testing.T) {
	servers.Long(t)
	server := servers.StartMosquitto(t, servers.Options{})
	c := subscribe(t, server.URL())
	lab := brokersuite.NewLossLab(t, func(t testing.TB) *mqttbroker.Source { return newSource(t, c) })
	lab.Start()
	must.Succeed(t, server.Kill())
	must.Succeed(t, server.Restart())
	lab.Want("the session " + c.ClientID)
}
