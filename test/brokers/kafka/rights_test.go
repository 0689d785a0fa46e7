package kafka_test

import (
	"bytes"
	"errors"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/kafkabroker"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// anonymous is the user of all clients of these tests.
const anonymous = "User:ANONYMOUS"

// startWithAuthorizer starts a broker on which the user has all rights until one is denied.
func startWithAuthorizer(t *testing.T) []string {
	server := servers.StartKafka(t, servers.Options{Steady: true, Settings: map[string]string{
		"authorizer.class.name":             "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"allow.everyone.if.no.acl.found":    "true",
		"group.consumer.session.timeout.ms": "20000",
		"group.share.session.timeout.ms":    "20000",
	}})
	s := &subscription{config: kafkabroker.SourceConfig{Brokers: brokerAddresses(server.URL())}}

	all := kadm.NewACLs().Topics("*").Groups("*").Clusters().ResourcePatternType(kadm.ACLPatternLiteral).
		Operations(kadm.OpAll).Allow(anonymous).AllowHosts()
	_, err := s.admin(t).CreateACLs(t.Context(), all)
	succeed(t, err)
	return s.config.Brokers
}

// right returns the right to do something with the resources of acls.
func (s *subscription) right(t *testing.T, acls *kadm.ACLBuilder, operations ...kadm.ACLOperation) brokersuite.Right {
	admin := s.admin(t)
	denial := acls.ResourcePatternType(kadm.ACLPatternLiteral).Operations(operations...).Deny(anonymous).DenyHosts("*")
	awaitDenied := func(want bool) {
		await.True(t, waitTimeout, "the changed right", func() bool {
			found, err := admin.DescribeACLs(t.Context(), denial)
			return err == nil && len(found[0].Described) > 0 == want
		})
	}

	return brokersuite.Right{
		Topic: s.topic,
		Take: func() {
			_, err := admin.CreateACLs(t.Context(), denial)
			succeed(t, err)
			awaitDenied(true)
		},
		Give: func() {
			_, err := admin.DeleteACLs(t.Context(), denial)
			succeed(t, err)
			awaitDenied(false)
		},
	}
}

func (s *subscription) ofTopic() *kadm.ACLBuilder { return kadm.NewACLs().Topics(s.topic) }
func (s *subscription) ofGroup() *kadm.ACLBuilder { return kadm.NewACLs().Groups(s.config.Group) }

// sourceByURL opens a source with ensure=true and further options.
func (s *subscription) sourceByURL(t *testing.T, options string) broker.Source {
	t.Helper()
	source, err := kafkabroker.OpenSource(t.Context(), "kafka://"+s.config.Brokers[0]+"/"+s.topic+"/"+s.config.Group+"?ensure=true"+options)
	succeed(t, err)
	t.Cleanup(func() { _ = source.Close(t.Context()) })
	return source
}

// TestTheLeastRights has a user that may neither describe configurations nor create topics.
func TestTheLeastRights(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	s := newSubscription(t, startWithAuthorizer(t), kafkabroker.TopicConfig{})
	further := s.right(t, s.ofTopic().Clusters(), kadm.OpDescribeConfigs, kadm.OpCreate)
	further.Take()

	s.publish(t, s.numbered(0, 1, 1)...)
	brokersuite.Ack(t, receiveOverOutages(t, s.sourceByURL(t, ""), 1)...)

	program, database := servers.Build(t, "cmd/yekbar"), "sqlite:"+filepath.Join(t.TempDir(), "shop.db")
	succeed(t, exec.CommandContext(t.Context(), program, "migrate", "--database", database).Run())
	wantRetention := func(level string) {
		t.Helper()
		url := "kafka://" + s.config.Brokers[0] + "/" + s.topic + "/" + s.config.Group
		out, err := exec.CommandContext(t.Context(), program, "doctor", "--database", database, "--broker", url, "--retention", "720h").CombinedOutput()
		if !regexp.MustCompile(level+` +retention`).Match(out) || bytes.Contains(out, []byte("KeepForever")) {
			t.Errorf("doctor ended with %v; want the retention to be %s:\n%s", err, level, out)
		}
	}
	wantRetention("skipped")
	further.Give()
	wantRetention("ok")
}

func TestRightIsAway(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	brokers := startWithAuthorizer(t)
	run := func(name string, test func(*testing.T, *subscription)) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, newSubscription(t, brokers, kafkabroker.TopicConfig{Partitions: 4}))
		})
	}

	resources := map[string]func(*subscription) *kadm.ACLBuilder{"topic": (*subscription).ofTopic, "group": (*subscription).ofGroup}
	for protocol, options := range map[string]string{"classic": "", "consumer": "&protocol=consumer", "share": "&protocol=share&lock=15s"} {
		for resource, acls := range resources {
			name := protocol + " " + resource
			run(name+" start", func(t *testing.T, s *subscription) {
				s.right(t, acls(s), kadm.OpRead).CheckStart(t, s.sourceByURL(t, options))
			})
			run(name+" commit", func(t *testing.T, s *subscription) {
				s.right(t, acls(s), kadm.OpRead).CheckWorker(t, s.sourceByURL(t, options), s.publisher(t))
			})
			run(name+" rebalance", func(t *testing.T, s *subscription) {
				s.rebalanceWithout(t, s.right(t, acls(s), kadm.OpAll), options)
			})
		}
	}

	for name, operation := range map[string]kadm.ACLOperation{"write": kadm.OpWrite, "all": kadm.OpAll} {
		run("relay "+name, func(t *testing.T, s *subscription) {
			s.right(t, s.ofTopic(), operation).CheckRelay(t, s.publisherByURL(t, ""), s.source(t))
		})
	}
	run("publisher that may not read", func(t *testing.T, s *subscription) {
		s.right(t, s.ofTopic(), kadm.OpRead).Take()
		p := s.publisherByURL(t, "")
		succeed(t, p.Publish(t.Context(), s.numbered(0, 10, 10)))
		if got := p.Placements(t.Context())[0]; !errors.Is(got.Err, errors.ErrUnsupported) {
			t.Errorf("got %+v, want a check that is skipped", got)
		}
	})

	// This one is not parallel, so it ends before the others begin. Without the right to write
	// to any topic, a producer gets no ID.
	t.Run("first message", func(t *testing.T) {
		s := newSubscription(t, brokers, kafkabroker.TopicConfig{})
		p := s.publisherByURL(t, "")
		right := s.right(t, kadm.NewACLs().Topics("*").Clusters(), kadm.OpWrite, kadm.OpIdempotentWrite)

		right.Take()
		if err := p.Publish(t.Context(), s.numbered(0, 1, 1)); err == nil {
			t.Error("a message was published without the right")
		}
		right.Give()
		succeed(t, p.Publish(t.Context(), s.numbered(0, 1, 1)))
	})
}

// rebalanceWithout lets a second member leave while the right is away. Afterwards the worker must
// get the messages of all partitions.
func (s *subscription) rebalanceWithout(t *testing.T, right brokersuite.Right, options string) {
	if options == "" {
		options = "&session=15s" // without the group's right, the member can't say that it leaves
	}
	store := memtest.New()
	leaving := s.sourceByURL(t, options)
	w := brokersuite.StartWorker(t, s.sourceByURL(t, options), store, yekbar.Config{}, nil)
	other := brokersuite.StartWorker(t, leaving, store, yekbar.Config{}, nil)

	p := s.publisher(t)
	sent := 0
	send := func() {
		succeed(t, p.Publish(t.Context(), s.numbered(sent, 20, 20)))
		sent += 20
		w.Await(t, "all messages", func() bool { return w.Stats().Applied+other.Stats().Applied == int64(sent) })
	}
	w.Await(t, "messages for both members", func() bool {
		send()
		return w.Stats().Applied > 0 && other.Stats().Applied > 0
	})

	right.Take()
	w.Await(t, "an unhealthy worker", func() bool { return w.Health() != nil })
	_ = leaving.Close(t.Context()) // its last commit is refused
	if await.Within(20*time.Second, func() bool { return w.Health() == nil }) {
		t.Error("the worker is healthy again without the right")
	}

	right.Give()
	send()
	w.Await(t, "a healthy worker", func() bool { return w.Health() == nil })
}
