package mqtt_test

import (
	"testing"

	"github.com/yekbar-go/yekbar/broker/brokertest"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// The server has a limit of size, so that the suite can exceed it.
func TestSuiteShared(t *testing.T) {
	url := servers.StartMosquitto(t, servers.Options{Settings: map[string]string{"max_packet_size": "1048576"}}).URL()
	brokertest.Run(t, func(t *testing.T) *brokertest.Fixture { return fixture(t, subscribe(t, url)) })
}

// TestSuiteNotShared runs the suite with a subscription that is not shared.
func TestSuiteNotShared(t *testing.T) {
	servers.Long(t)
	url := servers.Mosquitto(t)
	brokertest.Run(t, func(t *testing.T) *brokertest.Fixture {
		c := subscribe(t, url)
		c.Group = ""
		return fixture(t, c)
	})
}

// TestOutage stops the server and doesn't kill it: a killed Mosquitto loses
// messages that it has not saved.
func TestOutage(t *testing.T) {
	server := servers.StartMosquitto(t, servers.Options{})
	brokertest.RunOutage(t, func(t *testing.T) *brokertest.Fixture {
		f := fixture(t, subscribe(t, server.URL()))
		f.Stop, f.Start, f.AcksSurvive = server.Stop, server.Restart, true
		return f
	})
}
