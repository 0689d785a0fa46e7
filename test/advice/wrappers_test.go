package advice

import (
	"testing"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/outbox"
)

// An unwrappingSource shows its worker the optional interfaces of inner.
type unwrappingSource struct {
	broker.Source
	inner any
}

func (u unwrappingSource) Unwrap() any { return u.inner }

type unwrappingPublisher struct{ broker.Publisher }

func (u unwrappingPublisher) Unwrap() any { return u.Publisher }

func TestAdviceAboutWrappedBrokers(t *testing.T) {
	publishing := func(wrap func(broker.Publisher) broker.Publisher) func(*site) {
		return func(s *site) {
			s.deploy(release{more: func(p *pod) {
				p.app.Outbox(wrap(s.invoices.Publisher()), outbox.Config{}, outbox.RelayConfig{})
			}})
		}
	}

	follow(t, []row{
		{
			name:  "a source without Unwrap",
			says:  "that it wraps, which switches off the check for a restore at the start",
			in:    refusal,
			cause: deploying(release{source: func(s broker.Source) broker.Source { return struct{ broker.Source }{s} }}),
			ways:  ways{"add it": deploying(release{source: func(s broker.Source) broker.Source { return unwrappingSource{s, s} }})},
		},
		{
			name:  "a publisher without Unwrap",
			says:  "hides the publisher that it wraps",
			in:    lasting,
			cause: publishing(func(p broker.Publisher) broker.Publisher { return struct{ broker.Publisher }{p} }),
			ways:  ways{"add it": publishing(func(p broker.Publisher) broker.Publisher { return unwrappingPublisher{p} })},
		},
	})
}
