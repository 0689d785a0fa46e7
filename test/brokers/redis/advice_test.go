package redis_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/yekbar-go/yekbar/broker/redisbroker"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/brokeradvice"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// A site has the tools of an operator. Its stream has the name of its topic.
type site struct {
	*brokeradvice.Site
	client *redis.Client
}

type row = brokeradvice.Row[*site]

func newSite(base *brokeradvice.Site) *site {
	s := &site{Site: base}
	s.OpenSource = openURL
	s.OpenPublisher = brokeradvice.Publisher(redisbroker.OpenPublisher)
	s.use(servers.Redis(s))
	return s
}

func (s *site) use(server string) {
	s.client = connect(s, server)
	s.URL = server + "/" + s.Topic + "/inventory?ensure=true"
	s.PublisherURL = server + "?create_streams=true"
}

func (s *site) ownServer(settings map[string]string) *servers.Server {
	server := servers.StartRedis(s, servers.Options{Settings: settings})
	s.use(server.URL())
	return server
}

func (s *site) do(words ...string) {
	var args []any
	for _, word := range words {
		args = append(args, word)
	}
	do(s, s.client, args...)
}

// allowNamedCommands gives the user shop the rights that the message lists.
func (s *site) allowNamedCommands() {
	s.do("ACL", "SETUSER", "shop", "~"+s.Topic)
	for _, word := range s.Cut(`allow the user (.*) on the stream's key`) {
		if word != "and" {
			s.do("ACL", "SETUSER", "shop", "+"+strings.TrimSuffix(word, ","))
		}
	}
}

func TestAdviceAfterAWipe(t *testing.T) {
	brokeradvice.Run(t, newSite, []row{
		{
			Name: "the stream is deleted under the service",
			Cause: func(s *site) {
				s.PublisherURL = servers.Redis(s)
				s.Work()
				s.do("DEL", s.Topic)
				s.Send()
			},
			In:     brokeradvice.Failure,
			Says:   "restart the service, which creates it again",
			Follow: (*site).Restart,
		},
		{
			Name: "a group is deleted that the service doesn't create",
			Cause: func(s *site) {
				s.WorkAndStop()
				s.Options("")
				s.Work()
				s.do("XGROUP", "DESTROY", s.Topic, "inventory")
				s.Publish()
			},
			In:   brokeradvice.Failure,
			Says: "create the group again",
			Follow: func(s *site) {
				s.do(s.Cut(`(XGROUP CREATE .* MKSTREAM)`)...)
				s.Restart()
			},
		},
		{
			Name: "the server is replaced under a service that starts at the end",
			Cause: func(s *site) {
				wipe := s.ownServer(nil).KeepEmpty(s)
				s.URL += "&start=$"
				s.WorkAndStop()
				s.Work()
				wipe()
				s.Publish()
			},
			In:     brokeradvice.Failure,
			Says:   "restart the service, which creates it again",
			Follow: (*site).Restart,
		},
		{
			Name: "a group that starts at the end is deleted between runs",
			Cause: func(s *site) {
				s.URL += "&start=$"
				s.WorkAndStop()
				s.do("XGROUP", "DESTROY", s.Topic, "inventory")
				s.Publish()
			},
			In:   brokeradvice.Log,
			Says: "the group was created again",
		},
		{
			Name: "the stream is deleted between runs",
			Cause: func(s *site) {
				s.WorkAndStop()
				s.do("DEL", s.Topic)
				s.Publish()
			},
			In:   brokeradvice.Log,
			Says: "the group was created again",
		},
		{
			Name: "the stream is deleted with a backlog",
			Cause: func(s *site) {
				s.LeaveBacklog()
				s.do("DEL", s.Topic)
				s.Publish()
				s.Start()
			},
			In:     brokeradvice.Doctor,
			Says:   "they were waiting",
			Follow: (*site).ResendAndConfirm,
		},
		{
			Name: "only the group is deleted with a backlog",
			Cause: func(s *site) {
				s.LeaveBacklog()
				s.do("XGROUP", "DESTROY", s.Topic, "inventory")
			},
		},
		{
			Name:   "doctor gets the URL of a service without its stream",
			In:     brokeradvice.Doctor,
			Says:   "start or restart the service",
			Follow: (*site).Start,
		},
	})
}

func TestAdvice(t *testing.T) {
	brokeradvice.Run(t, newSite, []row{
		{
			Name: "no group: the URL creates it",
			Cause: func(s *site) {
				s.Options("")
				s.Publish()
			},
			In:     brokeradvice.Refusal,
			Says:   "ensure=true in the URL",
			Follow: func(s *site) { s.Options("ensure=true") },
		},
		{
			Name: "no group: a person creates it",
			Cause: func(s *site) {
				s.Options("")
				s.Publish()
			},
			In:     brokeradvice.Refusal,
			Says:   "XGROUP CREATE … 0 MKSTREAM",
			Follow: func(s *site) { s.do("XGROUP", "CREATE", s.Topic, "inventory", "0", "MKSTREAM") },
		},
		{
			Name: "a user without rights",
			Cause: func(s *site) {
				s.ownServer(nil)
				s.do("ACL", "SETUSER", "shop", "on", ">secret")
				s.Edit("://", "://shop:secret@")
			},
			In:     brokeradvice.Refusal,
			Says:   "the ACL must allow",
			Follow: (*site).allowNamedCommands,
		},
		{
			Name: "entries have no field for the payload",
			Cause: func(s *site) {
				s.PublisherURL += "&payload_field=*"
				s.Publish()
			},
			In:   brokeradvice.Log,
			Says: "Set payload_field=* in the URL",
			Follow: func(s *site) {
				await.True(s, waitTimeout, "all entries are dead", func() bool { return s.client.XPending(s.Context(), s.Topic, "inventory").Val().Count == 0 })
				s.Stop()
				s.URL += "&payload_field=*"
				first := s.client.XRange(s.Context(), s.Topic, "-", "+").Val()[0].ID
				s.Yekbar("rewind", "inventory", "--broker", s.URL, "--to", s.Topic+"="+first, "--apply-again", "--workers-stopped", "--reason", "new option")
				s.Yekbar("dead", "discard", "inventory", "--all", "--held-as", "undecodable", "--yes", "--reason", "read again")
			},
		},
		{
			Name: "a publisher's path has a database",
			Cause: func(s *site) {
				s.URL += "&db=2"
				s.PublisherURL = strings.Replace(s.PublisherURL, "?", "/2/"+s.Topic+"/inventory?", 1)
			},
			In:     brokeradvice.Refusal,
			Says:   "replace the path with the option db=2",
			Follow: func(s *site) { s.PublisherURL = servers.Redis(s) + "?db=2" },
		},
		{
			Name:   "the server evicts streams",
			Cause:  func(s *site) { s.ownServer(map[string]string{"maxmemory": "100mb", "maxmemory-policy": "allkeys-lru"}) },
			In:     brokeradvice.Warning,
			Says:   "set maxmemory-policy to noeviction",
			Follow: func(s *site) { s.do("CONFIG", "SET", "maxmemory-policy", "noeviction") },
		},
		{
			Name:   "the publisher's server keeps no log",
			Cause:  func(s *site) { s.ownServer(map[string]string{"appendonly": "no"}) },
			In:     brokeradvice.Refusal,
			Says:   "neither a log nor a replica",
			Follow: func(s *site) { s.do(s.Cut(`run (CONFIG [^,]*)`)...) },
		},
		{
			Name: "the server keeps no log",
			Cause: func(s *site) {
				s.ownServer(map[string]string{"appendonly": "no"})
				s.PublisherURL += "&allow_volatile=true"
			},
			In:     brokeradvice.Warning,
			Says:   "(appendonly no)",
			Follow: func(s *site) { s.do(s.Cut(`run (CONFIG [^,]*)`)...) },
		},
		{
			Name: "the stream expires",
			Cause: func(s *site) {
				s.Publish()
				s.do("EXPIRE", s.Topic, "3600")
			},
			In:     brokeradvice.Warning,
			Says:   "redis-cli persist",
			Follow: func(s *site) { s.do(s.Cut(`redis-cli (.*)`)...) },
		},
		{
			Name: "unread entries are trimmed",
			Cause: func(s *site) {
				s.WorkAndStop()
				s.Publish()
				s.do("XTRIM", s.Topic, "MAXLEN", "0")
				s.Start()
			},
			In:     brokeradvice.Doctor,
			Says:   "were trimmed or deleted",
			Follow: (*site).ResendAndConfirm,
		},
		{
			Name: "entries outlive their claims",
			Cause: func(s *site) {
				old := time.Now().AddDate(0, -2, 0).UnixMilli()
				s.do("XADD", s.Topic, fmt.Sprint(old), "data", "x")
				s.URL += "&start=$"
			},
			In:     brokeradvice.Warning,
			Says:   "has older entries",
			Follow: func(s *site) { s.do("XTRIM", s.Topic, "MINID", fmt.Sprint(time.Now().AddDate(0, 0, -1).UnixMilli())) },
		},
	})
}
