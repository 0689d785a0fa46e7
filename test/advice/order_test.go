package advice

import (
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/worker"
)

var byKey = worker.Config{Order: worker.ByKey, SingleProcess: true}

func sendKeys(s *site) { s.shape = func(m *yekbar.Message) { m.OrderingKey = "ada" } }

func withKeys(cause func(*site)) func(*site) { return steps(sendKeys, cause) }

func TestAdviceAboutOrder(t *testing.T) {
	keyInPayload := yekbar.Config{OrderingKey: yekbar.FromJSON("customer")}
	readKey := changing(func(r *release) { r.config = keyInPayload })
	singleProcess := changing(func(r *release) { r.worker.SingleProcess = true })
	unordered := changing(func(r *release) { r.worker.Order = worker.Unordered })
	affinity := changing(func(r *release) { r.source = declaring(func(c *capabilities) { c.KeyAffinity = true }) })
	versions := yekbar.EntityFromJSON("order", "version")

	follow(t, []row{
		{
			name:  "ByKey over a shared queue",
			says:  "Order is ByKey, but the broker may give messages of one ordering key to several processes",
			in:    refusal,
			cause: withKeys(deploying(release{worker: worker.Config{Order: worker.ByKey}})),
			ways:  ways{"SingleProcess": singleProcess, "key affinity": affinity, "Unordered": unordered},
		},
		{
			name: "keys over a shared queue",
			says: "because a second worker of this consumer runs",
			in:   lasting,
			cause: func(s *site) {
				withKeys(both(release{}, release{}))(s)
				s.order(many)
				s.pass(2 * time.Minute)
			},
			ways: ways{"run one worker": stopSecond, "key affinity": affinity, "Unordered": unordered},
		},
		{
			name:  "Strict over a shared queue",
			says:  "Order is Strict, which needs",
			in:    refusal,
			cause: deploying(release{worker: worker.Config{Order: worker.Strict}}),
			ways:  ways{"SingleProcess": singleProcess},
		},
		{
			name:  "the broker doesn't know the key",
			says:  "yekbar.Config.OrderingKey is set, but the broker doesn't know that key",
			in:    refusal,
			cause: deploying(release{config: keyInPayload}),
			ways: ways{
				"SingleProcess":            singleProcess,
				"let the producer send it": steps(affinity, sendKeys, changing(func(r *release) { r.config.OrderingKey = nil })),
				"Entity and Unordered":     steps(changing(func(r *release) { r.config.Entity = versions }), unordered),
			},
		},
		{
			name: "ByKey without keys",
			says: "Order is ByKey, but the messages have no ordering key",
			in:   lasting,
			cause: func(s *site) {
				s.order(many)
				s.deploy(release{worker: byKey})
			},
			ways: ways{
				"let the producer send them": sendKeys,
				"read them from the payload": readKey,
				"Strict":                     changing(func(r *release) { r.worker.Order = worker.Strict }),
				"Unordered":                  unordered,
			},
		},
		{
			name:  "the path of the key is wrong",
			says:  "Config.OrderingKey finds no key in messages that the handler applies",
			in:    lasting,
			cause: deploying(release{config: yekbar.Config{OrderingKey: yekbar.FromJSON("client")}, worker: byKey}),
			ways: ways{
				"correct it": readKey,
				"return no key": changing(func(r *release) {
					r.config.OrderingKey = func(*yekbar.Message) (string, error) { return "", nil }
				}),
			},
		},
		{
			name:  "a second SingleProcess",
			says:  "SingleProcess is set, but a second worker of this consumer runs",
			in:    lasting,
			cause: withKeys(both(release{worker: byKey}, release{worker: byKey})),
			ways:  ways{"stop it": stopSecond},
		},
		{
			name: "a redelivery is overtaken",
			says: "the broker has redelivered a message after a newer one of its ordering key",
			in:   lasting,
			cause: func(s *site) {
				s.order(1)
				must.Get(s.source("orders").Receive(s.Context(), 1)) // by a process that is killed
				s.pass(time.Second)
				deploying(release{config: keyInPayload, worker: byKey})(s)
				s.pass(time.Minute)
			},
			ways: ways{"set Entity": changing(func(r *release) { r.config.Entity = versions })},
		},
		{
			name: "the key changes while messages are parked",
			says: "parked messages have another ordering key now",
			in:   lasting,
			cause: func(s *site) {
				deploying(release{config: keyInPayload, worker: byKey, handler: first(failFor(30 * time.Second))})(s)
				s.deploy(release{config: yekbar.Config{OrderingKey: yekbar.FromJSON("order")}, worker: byKey})
				s.pass(time.Minute)
			},
			ways: ways{"check the data": restartAsTold},
		},
	})
}
