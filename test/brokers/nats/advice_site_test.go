package nats

import (
	"context"
	"os"
	"os/exec"
	"strings"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/test/harness/brokeradvice"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// A site has the tools of an operator. Its stream has the name of its topic.
type site struct {
	*brokeradvice.Site
	js     jetstream.JetStream
	editor string // the command with which nats edits a configuration
}

type row = brokeradvice.Row[*site]

func newSite(base *brokeradvice.Site) *site {
	s := &site{Site: base}
	s.OpenSource = func(ctx context.Context, url string) (broker.Source, error) { return natsbroker.OpenSource(ctx, url) }
	s.OpenPublisher = brokeradvice.Publisher(natsbroker.OpenPublisher)
	s.use(servers.NATS(s))
	s.Cleanup(func() { _ = s.js.DeleteStream(context.Background(), s.Topic) })
	return s
}

// use gives the site a URL that creates the stream and the consumer.
func (s *site) use(server string) {
	s.js = connectNATS(s, server)
	s.URL = server + "/" + s.Topic + "/inventory?ensure=true&stream_subjects=" + s.Topic
	s.PublisherURL = server
}

func (s *site) ownServer(o servers.Options) *servers.Server {
	server := servers.StartNATS(s, o)
	s.use(server.URL())
	return server
}

// nats runs the command of that name.
func (s *site) nats(args ...string) {
	s.Helper()
	cmd := exec.CommandContext(s.Context(), servers.NATSCommand(s), append(args, "--server", s.js.Conn().Opts.Servers[0])...)
	cmd.Env = []string{"HOME=" + s.TempDir(), "PATH=" + os.Getenv("PATH"), "EDITOR=" + s.editor}
	if out, err := cmd.CombinedOutput(); err != nil {
		s.Fatalf("nats %q: %v\n%s", args, err, out)
	}
}

// runCommand runs the command in the message, and answers its question with yes.
func (s *site) runCommand() {
	s.nats(append(s.Cut(`\bnats (\w+ (?:edit|rm) [^):"\n]*)`), "--force")...)
}

// editAsTold runs the message's command for an editor, and sets the three lines that it quotes.
func (s *site) editAsTold() {
	s.editor = "sed -i"
	for _, key := range []string{"priority_policy", "priority_groups", "priority_timeout"} {
		line := strings.Join(s.Cut(`"(`+key+`: [^"]*)"`), " ")
		s.editor += " -e 's/^" + key + ":.*/" + line + "/'"
	}
	s.nats(append(s.Cut(`nats (consumer edit \S+ \S+ --interactive)`), "--force")...)
}

func (s *site) editStream(flags ...string) {
	s.nats(append([]string{"stream", "edit", s.Topic, "--force"}, flags...)...)
}

func (s *site) editConsumer(flags ...string) {
	s.nats(append([]string{"consumer", "edit", s.Topic, "inventory", "--force"}, flags...)...)
}

func (s *site) addStream()      { s.nats("stream", "add", s.Topic, "--subjects", s.Topic, "--defaults") }
func (s *site) addConsumer()    { s.nats("consumer", "add", s.Topic, "inventory", "--pull", "--defaults") }
func (s *site) deleteStream()   { s.Must(s.js.DeleteStream(s.Context(), s.Topic)) }
func (s *site) deleteConsumer() { s.Must(s.js.DeleteConsumer(s.Context(), s.Topic, "inventory")) }

// create makes the stream and the consumer, with three waiting orders.
func (s *site) create(stream jetstream.StreamConfig, consumer jetstream.ConsumerConfig) {
	stream.Name = s.Topic
	stream.Subjects = append(stream.Subjects, s.Topic)
	consumer.Durable = "inventory"
	s.Done(s.js.CreateStream(s.Context(), stream))
	s.Done(s.js.CreateConsumer(s.Context(), s.Topic, consumer))
	s.Publish()
}

func withStream(c jetstream.StreamConfig) func(*site) {
	return func(s *site) { s.create(c, jetstream.ConsumerConfig{}) }
}

func withConsumer(c jetstream.ConsumerConfig) func(*site) {
	return func(s *site) { s.create(jetstream.StreamConfig{}, c) }
}

// startAfter moves the service to a new consumer, which continues the one called inventory.
func (s *site) startAfter() { s.Edit("/inventory?", "/inventory-2?start_after=inventory&") }

func (s *site) removeStartAfter() { s.Edit("start_after=inventory&", "") }
