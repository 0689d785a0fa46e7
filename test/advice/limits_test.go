package advice

import (
	"context"
	"strconv"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/worker"
)

type (
	source       = broker.Source
	capabilities = broker.Capabilities
)

type declaredSource struct {
	source
	caps capabilities
}

// Unwrap hides the other abilities of membroker on purpose.
func (declaredSource) Unwrap() any { return nil }

func (d declaredSource) Capabilities() capabilities { return d.caps }

// declaring stands for other settings at the broker.
func declaring(edit func(*capabilities)) func(source) source {
	return func(inner source) source {
		caps := inner.Capabilities()
		edit(&caps)
		return declaredSource{inner, caps}
	}
}

var repairBroker = changing(func(r *release) { r.source = nil })

func TestAdviceAboutLimits(t *testing.T) {
	limit := func(n int) func(source) source { return declaring(func(c *capabilities) { c.MaxAttempts = n }) }
	strict := worker.Config{Order: worker.Strict, SingleProcess: true}
	lowerTimeout := changing(func(r *release) { r.config.Timeout = time.Second })

	follow(t, []row{
		{
			name: "a short lease",
			says: "and can't be extended",
			in:   refusal,
			cause: deploying(release{source: declaring(func(c *capabilities) {
				c.Lease = 5 * time.Second
				c.Extendable = false
			})}),
			ways: ways{"lower Timeout": lowerTimeout, "raise the lease": repairBroker},
		},
		{
			name:  "a short StartTimeout",
			says:  "but counts as crashed after",
			in:    refusal,
			cause: deploying(release{worker: worker.Config{StartTimeout: 5 * time.Second}}),
			ways:  ways{"lower Timeout": lowerTimeout, "raise it": deploying(release{})},
		},
		{
			name:  "one delivery",
			says:  "the broker delivers a message only once",
			in:    refusal,
			cause: deploying(release{source: limit(1)}),
			ways:  ways{"remove the limit": repairBroker},
		},
		{
			name:  "a delivery limit",
			says:  "the broker has a delivery limit. The worker parks a message that is near it",
			in:    logs,
			cause: deploying(release{source: limit(5)}),
			ways:  ways{"remove it": repairBroker},
		},
		{
			name:  "a low limit with Strict",
			says:  "before the worker sets a message aside after",
			in:    refusal,
			cause: deploying(release{source: limit(5), worker: strict}),
			ways:  ways{"remove it": repairBroker},
		},
		{
			name:  "a high limit with Strict",
			says:  "remove the limit, and restart the worker",
			in:    checks,
			cause: deploying(release{source: limit(50), worker: strict}),
			ways:  ways{"remove it": repairBroker},
		},
	})
}

func TestAdviceAboutRetention(t *testing.T) {
	const year = 365 * 24 * time.Hour
	raise := changing(func(r *release) { r.config.Retention = year })
	allow := changing(func(r *release) { r.worker.AllowShortRetention = "nobody replays" })
	replayLast := func(s *site) {
		last := operate.Choice{Consumer: "stock", IDs: []string{strconv.Itoa(s.orders)}}
		plan, err := s.operator().PlanReplay(s.Context(), last, operate.ReplayOptions{EvenIfApplied: true})
		apply(s, plan, err)
	}

	follow(t, []row{
		{
			name:  "the broker redelivers for longer",
			says:  "a late redelivery would take effect twice. Raise",
			in:    refusal,
			cause: deploying(release{source: declaring(func(c *capabilities) { c.Redelivery = year })}),
			ways:  ways{"raise it": raise, "give a reason": allow},
		},
		{
			name:  "it rarely does",
			says:  "than the broker may redeliver in rare cases",
			in:    lasting,
			cause: deploying(release{source: declaring(func(c *capabilities) { c.LongestRedelivery = year })}),
			ways:  ways{"raise it": raise, "give a reason": allow},
		},
		{
			name:  "the broker keeps messages for ever",
			says:  "claims are kept for a shorter time than the broker keeps messages",
			in:    lasting,
			cause: deploying(release{source: func(inner source) source { return keepingSource{inner} }}),
			ways: ways{
				"KeepForever":   changing(func(r *release) { r.config.Retention = yekbar.KeepForever }),
				"give a reason": allow,
			},
		},
		{
			name: "a producer dates a message before the deleted claims",
			says: "If producers send new messages with old times, as in a backfill",
			in:   logs,
			cause: func(s *site) {
				began := time.Now()
				s.shape = func(m *yekbar.Message) { m.Time = began }
				s.deploy(release{config: yekbar.Config{Retention: time.Minute}})
				s.pass(5 * time.Minute)
				s.order(1)
				s.pass(moment)
			},
			ways: ways{
				"replay it":     steps(func(s *site) { s.shape = nil }, raise, replayLast),
				"give a reason": steps(allow, replayLast),
			},
		},
		{
			name: "two processes disagree",
			says: "in another, but works only if all agree",
			in:   lasting,
			cause: func(s *site) {
				both(release{}, release{config: yekbar.Config{Retention: year}})(s)
				s.pass(20 * time.Minute)
			},
			ways: ways{"give all the same": func(s *site) {
				s.stop(s.pods[0])
				s.start(release{config: yekbar.Config{Retention: year}})
				s.pass(time.Minute) // the next look still finds the old process's last row
			}},
		},
	})
}

// A keepingSource stands for a compacted topic.
type keepingSource struct{ source }

// Unwrap hides the other abilities of membroker on purpose.
func (keepingSource) Unwrap() any { return nil }

func (keepingSource) KeepsLonger(context.Context, time.Duration) (broker.Risk, error) {
	return broker.Risk{Text: "the topic is compacted", Mend: "limit its retention"}, nil
}
