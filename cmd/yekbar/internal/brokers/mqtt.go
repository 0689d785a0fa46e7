package brokers

import (
	"context"
	"fmt"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/brokerurl"
	"github.com/yekbar-go/yekbar/broker/mqttbroker"
)

var mqttKind = &kind{
	name:         "MQTT",
	schemes:      []string{"mqtt", "mqtts"},
	subscription: "mqtt://HOST:PORT/FILTER?client_id=ID",
	server:       "mqtt://HOST:PORT",
	open: func(ctx context.Context, rawURL, _ string) (broker.Source, error) {
		return mqttbroker.OpenSource(ctx, rawURL)
	},
	inspect: func(ctx context.Context, rawURL, _ string) (broker.Source, error) {
		return mqttbroker.InspectSource(ctx, rawURL)
	},
	makeQueue:    makeMQTTQueue,
	cannotRewind: "an MQTT server deletes acknowledged messages and can't deliver them again. After a restore of the database, have the producers publish again what was sent since the restored moment; messages that have a claim are not applied again",
}

func makeMQTTQueue(ctx context.Context, u *brokerurl.URL, run Run) (*Queue, error) {
	if len(u.Path()) > 0 {
		u.Problem("use mqtt://HOST:PORT, or mqtts://, without a path: the demo makes its own topic")
		return nil, u.Done()
	}
	port := "1883"
	if u.Secure() {
		port = "8883"
	}
	hosts := u.Hosts(port)
	publisher, err := mqttbroker.OpenPublisher(ctx, u.Raw())
	if err != nil {
		return nil, err
	}
	topic := "yekbar-demo/" + run.Name
	return &Queue{
		Topic: topic, Publisher: publisher, PublisherURL: u.Raw(), Targets: hosts[:1], Undecodable: makeUndecodable("content-type"),
		// A subscriber without a session misses what is published.
		Subscribers: true,
		Source: func(n int, via []string) (string, string) {
			// A restarted worker continues its session.
			return withOptions(withPath(through(u, via), "yekbar-demo", run.Name), "client_id", fmt.Sprintf("yekbar-%s-%d", run.Name, n),
				"group", run.Group, "session_expiry", "1h", "reconnect", "200ms"), ""
		},
	}, nil
}
