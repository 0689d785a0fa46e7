package servers

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/yekbar-go/yekbar/test/harness/await"
)

// KindKafka is Apache Kafka in KRaft mode, broker and controller in one.
const KindKafka Kind = "Kafka"

// kafkaCluster is the cluster ID of all brokers here: 16 bytes in base64.
const kafkaCluster = "eWVrYmFyLXlla2Jhci15ZQ"

func specKafka() spec {
	return spec{
		kind: KindKafka, variable: "YEKBAR_TEST_KAFKA", example: "kafka://127.0.0.1:9092",
		installed: func() error { _, _, err := findJava(KindKafka); return err },
		plan: func(ctx context.Context, f *folder, dir string, o Options) (plan, error) {
			nodes, err := kafkaNodes(1)
			if err != nil {
				return plan{}, err
			}
			return planKafka(ctx, f, dir, o, nodes, 0)
		},
	}
}

// Kafka returns the URL (kafka://host:port) of the shared broker. Name topics and
// groups with UniqueName, because all tests share them.
func Kafka(t testing.TB) string {
	t.Helper()
	return sharedFor(t, KindKafka)
}

// StartKafka starts a broker for this test only. Options.Settings are lines of its
// server.properties.
func StartKafka(t testing.TB, o Options) *Server {
	t.Helper()
	return startFor(t, KindKafka, o)
}

// StartKafkaTLS starts a broker for this test only, and returns the URL of a listener that
// demands a client certificate.
func StartKafkaTLS(t testing.TB, c Certificates) string {
	t.Helper()
	nodes, err := kafkaNodes(1)
	need(t, err)
	port, err := FreePort()
	need(t, err)
	o := Options{Steady: true}
	plain, listener := kafkaSettings("", o, nodes, 0), fmt.Sprintf(",SSL://127.0.0.1:%d", port)
	pem := func(file string) string {
		text, err := os.ReadFile(file)
		need(t, err)
		return strings.ReplaceAll(string(text), "\n", " ")
	}
	o.Settings = map[string]string{
		"listeners":                      plain["listeners"] + listener,
		"advertised.listeners":           plain["advertised.listeners"] + listener,
		"listener.security.protocol.map": plain["listener.security.protocol.map"] + ",SSL:SSL",
		"ssl.client.auth":                "required",
		"ssl.keystore.type":              "PEM",
		"ssl.keystore.certificate.chain": pem(c.Server),
		"ssl.keystore.key":               pem(c.ServerKey),
		"ssl.truststore.type":            "PEM",
		"ssl.truststore.location":        c.CA,
	}
	startPlannedFor(t, KindKafka, func(ctx context.Context, f *folder, dir string) (plan, error) {
		return planKafka(ctx, f, dir, o, nodes, 0)
	})
	return fmt.Sprintf("kafkas://127.0.0.1:%d", port)
}

// StartKafkaCluster starts a cluster of n brokers. Each can be killed and restarted
// alone, and the cluster works while most of them run. Kafka's internal topics have
// min(n, 3) replicas. Set the replicas of your own topics yourself.
func StartKafkaCluster(t testing.TB, n int) []*Server {
	t.Helper()
	nodes, err := kafkaNodes(n)
	need(t, err)
	return startTogether(t, KindKafka, n, func(ctx context.Context, f *folder, dir string, node int) (plan, error) {
		return planKafka(ctx, f, dir, Options{}, nodes, node)
	})
}

// A kafkaNode has the ports of one broker.
type kafkaNode struct{ port, controller int }

func kafkaNodes(n int) ([]kafkaNode, error) {
	nodes := make([]kafkaNode, n)
	for i := range nodes {
		var err error
		if nodes[i].port, err = FreePort(); err != nil {
			return nil, err
		}
		if nodes[i].controller, err = FreePort(); err != nil {
			return nil, err
		}
	}
	return nodes, nil
}

// javaFlags make a server start fast and use little memory.
func javaFlags(dir string, megabytes int) []string {
	return []string{
		"-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xshare:auto", "-XX:-UsePerfData", fmt.Sprintf("-Xmx%dm", megabytes),
		"-Djava.io.tmpdir=" + dir, "-Djava.net.preferIPv4Stack=true",
	}
}

func planKafka(ctx context.Context, f *folder, dir string, o Options, nodes []kafkaNode, at int) (plan, error) {
	if o.Language != "" {
		return plan{}, errors.New("servers: Kafka has messages in English only, so leave Options.Language empty")
	}
	java, classpath, err := jars(ctx, f, "kafka", KindKafka)
	if err != nil {
		return plan{}, err
	}
	// It runs as the user of this process, even as root.
	who := account{}
	home, config := filepath.Join(dir, "data"), filepath.Join(dir, "server.properties")
	flags := kafkaFlags(dir, classpath)
	settings := kafkaSettings(home, o, nodes, at)
	if err := writeKafkaConfig(who, dir, settings); err != nil {
		return plan{}, err
	}
	key, err := programKey(java)
	if err != nil {
		return plan{}, err
	}
	formatted, err := f.template(KindKafka, key+" "+classpath, func(dir string) error {
		return prepareKafka(ctx, who, dir, java, classpath)
	})
	if err != nil {
		return plan{}, err
	}
	flags = append(flags, "-XX:SharedArchiveFile="+filepath.Join(formatted, kafkaClasses))
	// Of the files that the formatting wrote, only this one names the node.
	meta := properties(map[string]string{"version": "1", "cluster.id": kafkaCluster, "node.id": strconv.Itoa(at + 1)})
	err = errors.Join(copyTree(filepath.Join(formatted, "data"), home), who.writeFile(filepath.Join(home, "meta.properties"), meta))
	if err != nil {
		return plan{}, err
	}
	p := plan{
		account: who, program: java, readyBound: initBound, args: append(flags, "kafka.Kafka", config),
		url:         fmt.Sprintf("kafka://127.0.0.1:%d", nodes[at].port),
		stop:        []stopStep{{syscall.SIGTERM, 15 * time.Second}},
		parentDeath: killSignal,
	}
	p.ready = func(ctx context.Context) error { return pingKafka(ctx, nodes[at].port, int32(at+1)) }
	return p, nil
}

func kafkaFlags(dir, classpath string) []string {
	return append(javaFlags(dir, 320), "-Dlog4j2.configurationFile="+filepath.Join(dir, "log4j2.xml"), "-cp", classpath)
}

func writeKafkaConfig(who account, dir string, settings map[string]string) error {
	return errors.Join(
		who.writeFile(filepath.Join(dir, "server.properties"), properties(settings)),
		who.writeFile(filepath.Join(dir, "log4j2.xml"), kafkaLogging))
}

// kafkaClasses is the name of an archive with Kafka's classes, which Java can map
// into memory.
const kafkaClasses = "classes.jsa"

// prepareKafka formats a data folder. It also lets a broker write the archive of
// the classes that it uses, because loading them takes most of a start.
func prepareKafka(ctx context.Context, who account, dir, java, classpath string) error {
	nodes, err := kafkaNodes(1)
	if err != nil {
		return err
	}
	home, config := filepath.Join(dir, "data"), filepath.Join(dir, "server.properties")
	if err := writeKafkaConfig(who, dir, kafkaSettings(home, Options{}, nodes, 0)); err != nil {
		return err
	}
	flags := kafkaFlags(dir, classpath)
	format := append(slices.Clone(flags), "kafka.tools.StorageTool", "format", "--cluster-id", kafkaCluster, "--config", config)
	if err := finish(who.command(dir, java, format...), initBound); err != nil {
		return err
	}
	if err := copyTree(home, home+"-new"); err != nil {
		return err
	}
	p, err := spawn(who.command(dir, java, append(flags, "-XX:ArchiveClassesAtExit="+filepath.Join(dir, kafkaClasses), "kafka.Kafka", config)...), killSignal)
	if err != nil {
		return err
	}
	err = await.Poll(ctx, initBound, func(ctx context.Context) error { return pingKafka(ctx, nodes[0].port, 1) })
	err = errors.Join(err, p.stop([]stopStep{{syscall.SIGTERM, initBound}}))
	return errors.Join(err, os.RemoveAll(home), os.Rename(home+"-new", home))
}

// kafkaSettings returns the settings of a small broker. Those that decide which
// data survives are as in production. Memory and waits are smaller.
func kafkaSettings(home string, o Options, nodes []kafkaNode, at int) map[string]string {
	var voters []string
	for i, n := range nodes {
		voters = append(voters, fmt.Sprintf("%d@127.0.0.1:%d", i+1, n.controller))
	}
	replicas := min(len(nodes), 3)
	settings := map[string]string{
		"process.roles":                             "broker,controller",
		"node.id":                                   strconv.Itoa(at + 1),
		"controller.quorum.voters":                  strings.Join(voters, ","),
		"listeners":                                 fmt.Sprintf("PLAINTEXT://127.0.0.1:%d,CONTROLLER://127.0.0.1:%d", nodes[at].port, nodes[at].controller),
		"advertised.listeners":                      fmt.Sprintf("PLAINTEXT://127.0.0.1:%d", nodes[at].port),
		"listener.security.protocol.map":            "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT",
		"controller.listener.names":                 "CONTROLLER",
		"log.dirs":                                  home,
		"auto.create.topics.enable":                 "false",
		"unclean.leader.election.enable":            "false",
		"group.initial.rebalance.delay.ms":          "0",
		"group.min.session.timeout.ms":              "500",
		"group.consumer.min.heartbeat.interval.ms":  "100",
		"group.consumer.heartbeat.interval.ms":      "500",
		"group.consumer.min.session.timeout.ms":     "1000",
		"group.consumer.session.timeout.ms":         "3000",
		"group.share.min.heartbeat.interval.ms":     "100",
		"group.share.heartbeat.interval.ms":         "500",
		"group.share.min.session.timeout.ms":        "1000",
		"group.share.session.timeout.ms":            "3000",
		"group.share.min.record.lock.duration.ms":   "1000",
		"group.share.assignment.interval.ms":        "0",
		"num.network.threads":                       "2",
		"num.io.threads":                            "4",
		"background.threads":                        "2",
		"log.cleaner.dedupe.buffer.size":            strconv.Itoa(4 << 20),
		"log.retention.check.interval.ms":           "1000",
		"log.initial.task.delay.ms":                 "500",
		"broker.session.timeout.ms":                 "3000",
		"broker.heartbeat.interval.ms":              "500",
		"controlled.shutdown.enable":                strconv.FormatBool(len(nodes) > 1),
		"controller.quorum.election.timeout.ms":     "300",
		"controller.quorum.fetch.timeout.ms":        "1000",
		"controller.quorum.election.backoff.max.ms": "300",
	}
	for _, topic := range []string{"offsets.topic", "transaction.state.log", "share.coordinator.state.topic"} {
		settings[topic+".replication.factor"] = strconv.Itoa(replicas)
		settings[topic+".num.partitions"] = "4"
	}
	for _, topic := range []string{"transaction.state.log", "share.coordinator.state.topic"} {
		settings[topic+".min.isr"] = strconv.Itoa((replicas + 1) / 2)
	}
	if o.Steady {
		settings["broker.session.timeout.ms"] = "60000"

		// After a restart, the broker can register only when its old session has ended. By default
		// it gives up after 60 s, which is that same moment.
		settings["initial.broker.registration.timeout.ms"] = "120000"
	}
	if o.Fsync {
		settings["log.flush.interval.messages"] = "1"
	}
	maps.Copy(settings, o.Settings)
	return settings
}

// properties writes settings in the format of Java's .properties files.
func properties(settings map[string]string) string {
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		fmt.Fprintf(&text, "%s=%s\n", name, strings.ReplaceAll(settings[name], `\`, `\\`))
	}
	return text.String()
}

const kafkaLogging = `<Configuration>
  <Appenders><Console name="log"><PatternLayout pattern="%d %p %c{1}: %m%n"/></Console></Appenders>
  <Loggers><Root level="warn"><AppenderRef ref="log"/></Root></Loggers>
</Configuration>
`

// pingKafka asks a broker whether it has joined its cluster.
func pingKafka(ctx context.Context, port int, node int32) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	client, err := kgo.NewClient(kgo.SeedBrokers(fmt.Sprintf("127.0.0.1:%d", port)), kgo.RequestRetries(0), kgo.DisableClientMetrics())
	if err != nil {
		return err
	}
	defer client.Close()
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{} // no topics; nil would mean all
	answer, err := request.RequestWith(ctx, client)
	if err != nil {
		return err
	}
	for _, b := range answer.Brokers {
		if b.NodeID == node {
			return nil
		}
	}
	return fmt.Errorf("Kafka broker %d has not joined its cluster yet", node)
}
