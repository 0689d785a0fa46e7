package nats

import (
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/test/harness/brokeradvice"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestAdviceAfterAWipe(t *testing.T) {
	brokeradvice.Run(t, newSite, []row{
		{
			Name: "the stream is deleted under the service",
			Cause: func(s *site) {
				s.Work()
				s.deleteStream()
				s.Send()
			},
			In:     brokeradvice.Failure,
			Says:   "restart the service, which creates it again",
			Follow: (*site).Restart,
		},
		{
			Name: "the consumer is deleted under the service",
			Cause: func(s *site) {
				s.Work()
				s.deleteConsumer()
				s.Publish()
			},
			In:     brokeradvice.Failure,
			Says:   "restart the service, which creates it again",
			Follow: (*site).Restart,
		},
		{
			Name: "a stream is deleted that the service doesn't create",
			Cause: func(s *site) {
				s.WorkAndStop()
				s.Options("")
				s.Work()
				s.deleteStream()
			},
			In:   brokeradvice.Failure,
			Says: "create it again (Ensure",
			Follow: func(s *site) {
				s.addStream()
				s.addConsumer()
				s.Restart()
			},
		},
		{
			Name: "the server is replaced under the service",
			Cause: func(s *site) {
				wipe := s.ownServer(servers.Options{}).KeepEmpty(s)
				s.Work()
				wipe()
				s.Send()
			},
			In:     brokeradvice.Failure,
			Says:   "restart the service, which creates it again",
			Follow: (*site).Restart,
		},
		{
			Name: "the oldest server is replaced under the service",
			Cause: func(s *site) {
				wipe := s.ownServer(servers.Options{Version: servers.Oldest}).KeepEmpty(s)
				s.Work()
				wipe()
			},
			In:     brokeradvice.Failure,
			Says:   "restart the service, which creates it again",
			Follow: (*site).Restart,
		},
		{
			Name: "the stream is replaced between runs, and has passed the stored position",
			Cause: func(s *site) {
				s.WorkAndStop()
				s.deleteStream()
				s.addStream()
				s.Publish()
				s.Publish()
			},
			In:   brokeradvice.Log,
			Says: "the stream was created again",
		},
		{
			Name: "the consumer is deleted between runs",
			Cause: func(s *site) {
				s.WorkAndStop()
				s.deleteConsumer()
				s.Publish()
			},
		},
		{
			Name: "the stream is deleted with a backlog",
			Cause: func(s *site) {
				s.LeaveBacklog()
				s.deleteStream()
				s.Start()
			},
			In:     brokeradvice.Doctor,
			Says:   "from offset 4 on: they were waiting",
			Follow: (*site).ResendAndConfirm,
		},
		{
			Name: "doctor gets the URL of a service whose stream is deleted",
			Cause: func(s *site) {
				s.WorkAndStop()
				s.deleteStream()
			},
			In:     brokeradvice.Doctor,
			Says:   "start or restart the service",
			Follow: (*site).Start,
		},
		{
			Name: "the stream is deleted after a move",
			Cause: func(s *site) {
				s.addStream()
				s.addConsumer()
				s.startAfter()
				s.WorkAndStop()
				s.deleteStream()
			},
			In:     brokeradvice.Refusal,
			Says:   "If it was deleted with its stream, remove start_after",
			Follow: (*site).removeStartAfter,
		},
		{
			Name: "the stream of a publisher is deleted",
			Cause: func(s *site) {
				s.PublisherURL = strings.Replace(s.URL, "/inventory", "", 1)
				s.WorkAndStop()
				s.Yekbar("pause", "inventory", "--reason", "only the relay works")
				s.Start()
				s.deleteStream()
				s.Send()
			},
			In:   brokeradvice.Log,
			Says: "no stream has its subject; restart the service",
			Follow: func(s *site) {
				s.Restart()
				s.Yekbar("resume", "inventory", "--reason", "test")
			},
		},
	})
}
