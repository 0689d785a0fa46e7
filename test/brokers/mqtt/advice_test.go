package mqtt_test

import (
	"context"
	"testing"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/mqttbroker"
	"github.com/yekbar-go/yekbar/test/harness/brokeradvice"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// A site's client ID is the name of its topic.
type site struct{ *brokeradvice.Site }

type row = brokeradvice.Row[*site]

func newSite(base *brokeradvice.Site) *site {
	s := &site{base}
	s.OpenSource = func(ctx context.Context, url string) (broker.Source, error) { return mqttbroker.OpenSource(ctx, url) }
	s.OpenPublisher = brokeradvice.Publisher(mqttbroker.OpenPublisher)
	s.use(servers.Mosquitto(s))
	return s
}

func (s *site) use(server string) {
	s.URL = server + "/" + s.Topic + "?client_id=" + s.Topic
	s.PublisherURL = server
}

func (s *site) ownServer(settings map[string]string) *servers.Server {
	server := servers.StartMosquitto(s, servers.Options{Settings: settings})
	s.use(server.URL())
	return server
}

func TestAdvice(t *testing.T) {
	brokeradvice.Run(t, newSite, []row{
		{
			Name: "the server is replaced under the service",
			Cause: func(s *site) {
				wipe := s.ownServer(nil).KeepEmpty(s)
				s.Work()
				wipe()
				s.Send()
			},
			In:     brokeradvice.Doctor,
			Says:   "the MQTT server no longer had it",
			Follow: (*site).ResendAndConfirm,
		},
		{
			Name: "the session is removed between runs",
			Cause: func(s *site) {
				s.WorkAndStop()
				s.Publish()
				s.Must(mqttbroker.RemoveSession(s.Context(), connection(s.PublisherURL), s.Topic))
				s.Start()
			},
			In:     brokeradvice.Doctor,
			Says:   "the MQTT server no longer had it",
			Follow: (*site).ResendAndConfirm,
		},
		{
			Name:   "the server permits only QoS 0",
			Cause:  func(s *site) { s.ownServer(map[string]string{"max_qos": "0"}) },
			In:     brokeradvice.Refusal,
			Says:   "allow QoS 1 (Mosquitto: max_qos",
			Follow: func(s *site) { s.ownServer(map[string]string{"max_qos": "1"}) },
		},
		{
			Name: "the server retains nothing",
			Cause: func(s *site) {
				s.ownServer(map[string]string{"retain_available": "false"})
				s.URL += "&retained=true"
			},
			In:     brokeradvice.Refusal,
			Says:   "leave out Retained",
			Follow: func(s *site) { s.Edit("&retained=true", "") },
		},
		{
			Name: "the server refuses the client ID, and that of doctor",
			Cause: func(s *site) {
				s.ownServer(map[string]string{"clientid_prefixes": "auto-"})
				s.PublisherURL += "?client_id=auto-relay"
			},
			In:     brokeradvice.Refusal,
			Says:   "client ID and certificates right",
			Follow: func(s *site) { s.Edit("client_id=", "client_id=auto-") },
		},
		{
			Name: "a publisher has the client ID of another service's source",
			Cause: func(s *site) {
				other := subscribe(s, s.PublisherURL)
				closeInTime(s, newSource(s, other))
				publish(s.T, publisher(s, s.PublisherURL), other.Filters[0], 1, 1)
				s.PublisherURL += "?client_id=" + other.ClientID
			},
			In:     brokeradvice.Refusal,
			Says:   "leave out the publisher's client_id",
			Follow: func(s *site) { s.PublisherURL = servers.Mosquitto(s) },
		},
	})
}
