package rabbit_test

import (
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/yekbar-go/yekbar/test/harness/brokeradvice"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// The queues are classic, because RabbitMQ 3.10 may not tell the consumers of a deleted quorum queue.
func TestAdviceAfterAWipe(t *testing.T) {
	brokeradvice.Run(t, newSite, []row{
		{
			Name: "the queue is deleted under the service",
			Cause: func(s *site) {
				s.URL += "&ensure=true&type=classic"
				s.Work()
				s.deleteQueue()
				s.Send()
			},
			In:     brokeradvice.Failure,
			Says:   "restart the service, which creates it again",
			Follow: (*site).Restart,
		},
		{
			Name: "a queue is deleted that the service doesn't create",
			Cause: func(s *site) {
				s.createQueue()
				s.Work()
				s.deleteQueue()
				s.Send()
			},
			In:     brokeradvice.Failure,
			Says:   "create it (EnsureQueue",
			Follow: (*site).createQueue,
		},
		{
			Name: "the queue is deleted between runs",
			Cause: func(s *site) {
				s.ensure()
				s.WorkAndStop()
				s.deleteQueue()
				s.Send()
			},
		},
		{
			Name: "the server is replaced under the service",
			Cause: func(s *site) {
				server := servers.StartRabbitMQ(s, servers.Options{})
				wipe := server.KeepEmpty(s)
				siteOn(s.Site, server.URL()).ensure()
				s.Work()
				wipe()
				s.Send()
			},
			In:   brokeradvice.Log,
			Says: "the queue was gone, and the source has created it again",
		},
		{
			Name:   "doctor gets the URL of a service without its queue",
			Cause:  (*site).ensure,
			In:     brokeradvice.Doctor,
			Says:   "start or restart the service",
			Follow: (*site).Start,
		},
	})
}

func TestAdviceAtTheStart(t *testing.T) {
	brokeradvice.Run(t, newSite, []row{
		{
			Name:   "no queue: a person creates it",
			In:     brokeradvice.Refusal,
			Says:   "create it (EnsureQueue",
			Follow: (*site).createQueue,
		},
		{
			Name:   "no queue: the URL creates it",
			In:     brokeradvice.Refusal,
			Says:   "A source with ensure=true",
			Follow: (*site).ensure,
		},
		{
			Name: "another type",
			Cause: func(s *site) {
				withQueue(ofType("classic"))(s)
				s.ensure()
			},
			In:     brokeradvice.Refusal,
			Says:   "change type (SourceConfig.Type)",
			Follow: func(s *site) { s.URL += "&type=classic" },
		},
		{
			Name: "an auto-delete queue can't be ensured",
			Cause: func(s *site) {
				s.queue.declare(s.T, true, true, nil)
				s.Publish()
				s.ensure()
			},
			In:     brokeradvice.Refusal,
			Says:   "change ensure (SourceConfig.Ensure) to false",
			Follow: func(s *site) { s.Edit("ensure=true", "ensure=false") },
		},
		{
			Name: "an exclusive consumer",
			Cause: func(s *site) {
				s.createQueue()
				s.leave = s.queue.stranger(s.T, true)
			},
			In:     brokeradvice.Refusal,
			Says:   "exclusive consumer, stop it first",
			Follow: func(s *site) { s.leave() },
		},
		{
			Name: "a wrong password",
			Cause: func(s *site) {
				s.ensure()
				s.Edit("@", "-wrong@")
			},
			In:     brokeradvice.Refusal,
			Says:   "is the password right",
			Follow: func(s *site) { s.Edit("-wrong@", "@") },
		},
		{
			Name:  "a stream",
			Cause: func(s *site) { s.queue.declare(s.T, true, false, ofType("stream")) },
			In:    brokeradvice.Refusal,
			Says:  "bind a quorum queue to the same exchange",
			Follow: func(s *site) {
				s.PublisherURL += "?exchange=amq.direct"
				s.URL += "-quorum&ensure=true&exchange=amq.direct&exchange_type=direct&keys=" + s.Topic
			},
		},
	})
}

func TestAdviceOfWarnings(t *testing.T) {
	brokeradvice.Run(t, newSite, []row{
		{
			Name:   "a transient queue",
			Cause:  func(s *site) { s.queue.declare(s.T, false, false, nil) },
			In:     brokeradvice.Warning,
			Says:   "is transient",
			Follow: (*site).replaceQueue,
		},
		{
			Name:   "an auto-delete queue",
			Cause:  func(s *site) { s.queue.declare(s.T, true, true, nil) },
			In:     brokeradvice.Warning,
			Says:   "is auto-delete",
			Follow: (*site).replaceQueue,
		},
		{
			Name:   "the queue expires",
			Cause:  withQueue(amqp.Table{"x-expires": 600_000}),
			In:     brokeradvice.Warning,
			Says:   "(x-expires)",
			Follow: (*site).replaceQueue,
		},
		{
			Name:   "messages expire",
			Cause:  withQueue(amqp.Table{"x-message-ttl": 600_000}),
			In:     brokeradvice.Warning,
			Says:   "(x-message-ttl)",
			Follow: (*site).replaceQueue,
		},
		{
			Name:   "a delivery limit",
			Cause:  withQueue(quorum(amqp.Table{"x-delivery-limit": 10})),
			In:     brokeradvice.Warning,
			Says:   "(its x-delivery-limit)",
			Follow: (*site).replaceQueue,
		},
		{
			Name:  "a full queue drops messages",
			Cause: withQueue(amqp.Table{"x-max-length": 100}),
			In:    brokeradvice.Warning,
			Says:  "its oldest messages when it is full",
			Follow: func(s *site) {
				s.replaceQueue()
				s.URL += "&arguments=x-max-length:100,x-overflow:reject-publish"
			},
		},
		{
			Name: "no exchange",
			Cause: func(s *site) {
				s.createQueue()
				s.URL += "&type=classic&exchange=" + s.Topic
			},
			In:   brokeradvice.Warning,
			Says: "gets none of its messages",
			Follow: func(s *site) {
				s.ensure()
				s.Restart()
			},
		},
		{
			Name: "another program consumes: it stops",
			Cause: func(s *site) {
				s.createQueue()
				s.keepOrder()
				s.leave = s.queue.stranger(s.T, false)
			},
			In:     brokeradvice.Warning,
			Says:   "has another consumer, such as",
			Follow: func(s *site) { s.leave() },
		},
		{
			Name: "another program joins an ordered worker",
			Cause: func(s *site) {
				s.createQueue()
				s.keepOrder()
				s.Work()
				s.leave = s.queue.stranger(s.T, false)
			},
			In:     brokeradvice.Warning,
			Says:   "has several consumers",
			Follow: func(s *site) { s.leave() },
		},
	})
}

func TestAdviceWithRabbitMQCtl(t *testing.T) {
	servers.Long(t)
	server := servers.StartRabbitMQ(t, servers.Options{})
	onServer := func(base *brokeradvice.Site) *site { return siteOn(base, server.URL()) }
	restrict := func(s *site, configure, read string) {
		ctl(s, server, "eval", addUser(s.Topic, configure, ".*", read)+".")
		s.logIn(s.Topic)
	}
	grant := func(s *site) { ctl(s, server, "set_permissions", s.Topic, "^"+s.Topic, ".*", ".*") }

	brokeradvice.Run(t, onServer, []row{
		{
			Name: "the delivery limit of a policy",
			Cause: func(s *site) {
				withQueue(quorum(nil))(s)
				s.URL += "&delivery_limit=20"
			},
			In:   brokeradvice.Warning,
			Says: "Then open the source with delivery_limit=none",
			Follow: func(s *site) {
				ctl(s, server, s.Cut(`run: rabbitmqctl (.*?) \. `)...)
				s.Edit("delivery_limit=20", "delivery_limit=none")
				s.Restart()
			},
		},
		{
			Name: "no right to read",
			Cause: func(s *site) {
				s.createQueue()
				restrict(s, ".*", "^$")
			},
			In:     brokeradvice.Refusal,
			Says:   "does the user have the rights",
			Follow: grant,
		},
		{
			Name: "no right to configure",
			Cause: func(s *site) {
				s.createQueue()
				s.keepOrder()
				restrict(s, "^$", ".*")
			},
			In:     brokeradvice.Doctor,
			Says:   "give the user the right to configure",
			Follow: grant,
		},
		{
			Name: "no right to the lock of an auto-delete queue",
			Cause: func(s *site) {
				s.queue.declare(s.T, true, true, nil)
				s.keepOrder()
				restrict(s, "^"+s.Topic+"$", ".*")
			},
			In:   brokeradvice.Warning,
			Says: "may not create its lock",
			Follow: func(s *site) {
				grant(s)
				s.Restart()
			},
		},
		{
			Name: "a standby can't see that its queue is auto-delete",
			Cause: func(s *site) {
				s.queue.declare(s.T, true, true, amqp.Table{"x-single-active-consumer": true})
				s.leave = s.queue.stranger(s.T, false)
				s.Publish()
				s.keepOrder()
				restrict(s, "^$", ".*")
			},
			In:   brokeradvice.Log,
			Says: "it is deleted with its messages when that consumer leaves",
			Follow: func(s *site) {
				grant(s)
				s.Restart()
				s.queue.awaitConsumers(s, 2)
				s.leave()
			},
		},
	})
}
