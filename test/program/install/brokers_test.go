package install

import (
	"regexp"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// The program of each broker builds in a new module, with the manual's commands. The tests in
// test/brokers run these programs.
func TestTheBrokersProgramsBuild(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	u := newUser(t)
	forKafka := commands(t, "docs/brokers/README.md", "## Copy the program into your own module")
	adapterLine := regexp.MustCompile(`(?m)^.*kafkabroker.*\n`)

	for _, p := range []struct{ example, adapter string }{
		{"inventory", "natsbroker"},
		{"brokers/kafka", "kafkabroker"},
		{"brokers/rabbitmq", "rabbitbroker"},
		{"brokers/redis", "redisbroker"},
		{"brokers/mqtt", "mqttbroker"},
		{"brokers/sqs", "sqsbroker"},
		{example: "brokers/webhooks"},
		{example: "brokers/queue-table"},
		{example: "brokers/push"},
	} {
		script := strings.Replace(forKafka, "examples/brokers/kafka", "examples/"+p.example, 1)
		if p.adapter == "" {
			script = adapterLine.ReplaceAllString(script, "")
		} else {
			script = strings.ReplaceAll(script, "kafkabroker", p.adapter)
		}

		folder := strings.ReplaceAll(p.example, "/", "-")
		u.run(".", `mkdir "$1"`, folder)
		u.run(folder, script+"go build ./...")
	}
}
