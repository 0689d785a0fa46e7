package servers

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// KindElasticMQ is ElasticMQ, a server with the protocol of Amazon SQS. It keeps
// its messages in a file.
const KindElasticMQ Kind = "ElasticMQ"

func specElasticMQ() spec {
	return spec{
		kind: KindElasticMQ, variable: "YEKBAR_TEST_ELASTICMQ", example: "sqs+http://127.0.0.1:9324",
		installed: func() error { _, _, err := findJava(KindElasticMQ); return err },
		plan:      planElasticMQ,
	}
}

// ElasticMQ returns the URL (sqs+http://host:port) of the shared server, which accepts any
// credentials. Name queues with UniqueName, because all tests share them.
func ElasticMQ(t testing.TB) string {
	t.Helper()
	return sharedFor(t, KindElasticMQ)
}

// StartElasticMQ starts a server for this test only.
func StartElasticMQ(t testing.TB, o Options) *Server {
	t.Helper()
	return startFor(t, KindElasticMQ, o)
}

// elasticMQConfig is in the HOCON format. Queues and messages survive when the server is
// killed.
const elasticMQConfig = `
include classpath("application.conf")
node-address { protocol = http, host = "127.0.0.1", port = PORT, context-path = "" }
rest-sqs { enabled = true, bind-port = PORT, bind-hostname = "127.0.0.1", sqs-limits = strict }
rest-stats.enabled = false
queues-storage { enabled = true, path = QUEUES }
messages-storage { enabled = true, driver-class = "org.h2.Driver", uri = MESSAGES, username = "", password = "", prune-data-on-init = false }
`

func planElasticMQ(ctx context.Context, f *folder, dir string, o Options) (plan, error) {
	if o.Language != "" || o.Fsync || len(o.Settings) > 0 {
		return plan{}, errors.New("servers: ElasticMQ has no options")
	}
	java, classpath, err := jars(ctx, f, "elasticmq", KindElasticMQ)
	if err != nil {
		return plan{}, err
	}
	port, err := FreePort()
	if err != nil {
		return plan{}, err
	}
	who := account{} // it may run as root
	config := filepath.Join(dir, "elasticmq.conf")
	text := strings.NewReplacer(
		"PORT", strconv.Itoa(port),
		"QUEUES", strconv.Quote(filepath.Join(dir, "queues.conf")),
		"MESSAGES", strconv.Quote("jdbc:h2:file:"+filepath.Join(dir, "messages")+";WRITE_DELAY=0"),
	).Replace(elasticMQConfig)
	if err := who.writeFile(config, text); err != nil {
		return plan{}, err
	}
	p := plan{
		account: who, program: java,
		args:        append(javaFlags(dir, 256), "-Dconfig.file="+config, "-cp", classpath, "org.elasticmq.server.Main"),
		url:         fmt.Sprintf("sqs+http://127.0.0.1:%d", port),
		stop:        []stopStep{{syscall.SIGTERM, 15 * time.Second}},
		parentDeath: killSignal,
	}
	p.ready = func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
		defer cancel()
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, fmt.Sprintf("http://127.0.0.1:%d/?Action=ListQueues", port), nil)
		if err != nil {
			return err
		}
		transport := &http.Transport{DisableKeepAlives: true}
		answer, err := transport.RoundTrip(request)
		if err != nil {
			return err
		}
		if err := answer.Body.Close(); err != nil {
			return err
		}
		if answer.StatusCode != http.StatusOK {
			return fmt.Errorf("ElasticMQ answers with status %d, want 200", answer.StatusCode)
		}
		return nil
	}
	return p, nil
}
