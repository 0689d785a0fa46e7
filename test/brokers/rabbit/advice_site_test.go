package rabbit_test

import (
	"context"
	"strings"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/rabbitbroker"
	"github.com/yekbar-go/yekbar/test/harness/brokeradvice"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/worker"
)

// A site has the tools of an operator. Its queue has the name of its topic.
type site struct {
	*brokeradvice.Site
	queue *subscription
	leave func() // ends another program's consumer
}

type row = brokeradvice.Row[*site]

func newSite(base *brokeradvice.Site) *site { return siteOn(base, servers.RabbitMQ(base)) }

func siteOn(base *brokeradvice.Site, server string) *site {
	s := &site{Site: base, queue: &subscription{url: server, topic: base.Topic}}
	s.OpenSource = func(ctx context.Context, url string) (broker.Source, error) { return rabbitbroker.OpenSource(ctx, url) }
	s.OpenPublisher = brokeradvice.Publisher(rabbitbroker.OpenPublisher)
	s.URL = server + "?queue=" + s.Topic
	s.PublisherURL = server
	s.Cleanup(s.deleteQueue)
	return s
}

func (s *site) ensure()      { s.URL += "&ensure=true" }
func (s *site) createQueue() { s.queue.declare(s.T, true, false, nil) }
func (s *site) deleteQueue() { s.queue.onServer(s, s.queue.delete) }

func (s *site) keepOrder() {
	s.URL += "&single_active=true"
	s.Worker.Order = worker.ByKey
}

// logIn makes the source use a user of addUser.
func (s *site) logIn(user string) {
	_, server, _ := strings.Cut(s.URL, "@")
	s.URL = "amqp://" + user + ":" + user + "@" + server
}

// withQueue creates a durable queue, with three waiting orders.
func withQueue(args amqp.Table) func(*site) {
	return func(s *site) {
		s.queue.declare(s.T, true, false, args)
		s.Publish()
	}
}

// replaceQueue follows the advice for a setting that can't be changed.
func (s *site) replaceQueue() {
	s.WorkAndStop()
	s.deleteQueue()
	s.ensure()
}
