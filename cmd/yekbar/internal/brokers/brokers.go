package brokers

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/brokerurl"
)

// A kind has what the commands need to know about one kind of broker.
type kind struct {
	name    string // for people
	schemes []string
	// subscription is the form of a URL that names a subscription. server is
	// the form of a URL that names only the server, for the demo.
	subscription, server string

	// open opens a subscription. If via is not empty, all connections go to
	// this address.
	open func(ctx context.Context, rawURL, via string) (broker.Source, error)
	// inspect is open for a command that receives nothing. Nil: open disturbs no worker.
	inspect func(ctx context.Context, rawURL, via string) (broker.Source, error)
	// openToRewind is open, and completes an interrupted rewind. Nil: a rewind is one step.
	openToRewind func(ctx context.Context, rawURL, via string) (broker.Source, error)
	// makeQueue makes a queue for a run of the demo.
	makeQueue func(ctx context.Context, u *brokerurl.URL, run Run) (*Queue, error)
	// parse reads URLs that brokerurl can't read. It returns the name for
	// people, and a function that removes secrets from errors. Nil: brokerurl
	// reads them.
	parse func(rawURL string) (label string, clean func(error) error, err error)

	// listens is set if open listens on an address instead of connecting to a
	// server.
	listens bool
	// senderRetries returns for how long a sender retries: usually, and in rare
	// cases; 0: unknown. It is only for kinds that listen.
	senderRetries func(u *brokerurl.URL) (usual, longest time.Duration)
	// cannotRewind says why the broker can't deliver acknowledged messages
	// again, and what to do instead; "" if it can.
	cannotRewind string
	// ensureOptions are the options of a URL that only matter with ensure=true.
	ensureOptions []string
}

// kinds returns all kinds in the order of the help texts.
func kinds() []*kind {
	return []*kind{natsKind, kafkaKind, rabbitKind, redisKind, mqttKind, sqsKind, webhookKind, sqlKind}
}

// Forms lists the URLs that rewind and doctor accept.
func Forms() string { return forms(func(k *kind) string { return k.subscription }) }

// ServerForms lists the URLs that the demo accepts.
func ServerForms() string { return forms(func(k *kind) string { return k.server }) }

func forms(form func(*kind) string) string {
	var all []string
	for _, k := range kinds() {
		all = append(all, form(k))
	}
	return strings.Join(all, ", ")
}

// A Broker is the broker that a URL names. It is not connected yet.
type Broker struct {
	*kind
	url   *brokerurl.URL // nil if the kind has its own parse
	raw   string
	label string
	clean func(error) error
}

// Parse reads a URL. It doesn't connect. Its errors contain no secrets.
func Parse(raw string) (*Broker, error) { return parse(raw, ServerForms) }

func parse(raw string, forms func() string) (*Broker, error) {
	scheme, _, _ := strings.Cut(raw, ":")
	if sqsQueueURL.MatchString(raw) {
		scheme = "sqs"
	}
	i := slices.IndexFunc(kinds(), func(k *kind) bool { return slices.Contains(k.schemes, strings.ToLower(scheme)) })
	if i < 0 {
		// The error doesn't repeat the text, which may be a secret.
		return nil, fmt.Errorf("not the URL of a known broker; use %s", forms())
	}
	k := kinds()[i]
	if k.parse != nil {
		label, clean, err := k.parse(raw)
		if err != nil {
			return nil, err
		}
		return &Broker{kind: k, raw: raw, label: label, clean: clean}, nil
	}
	u, err := brokerurl.Parse(raw)
	if err != nil {
		return nil, err
	}
	if k == webhookKind {
		u.HidePath()
	}
	return &Broker{kind: k, url: u, raw: raw, label: k.name + " " + u.Name(), clean: u.Clean}, nil
}

// String names the broker, without secrets.
func (b *Broker) String() string { return b.label }

// Clean removes the URL's secrets from err's text.
func (b *Broker) Clean(err error) error { return b.clean(err) }

// Open opens the subscription that the URL names. It never creates one, even if
// the URL has ensure=true: the URL may be copied from the workers'
// configuration.
func (b *Broker) Open(ctx context.Context) (broker.Source, error) {
	if b.inspect != nil {
		return b.openWith(ctx, b.inspect)
	}
	return b.openWith(ctx, b.open)
}

// OpenToRewind is Open. Except in a dry run, it completes a rewind that was interrupted.
func (b *Broker) OpenToRewind(ctx context.Context, dryRun bool) (broker.Source, error) {
	if dryRun || b.openToRewind == nil {
		return b.Open(ctx)
	}
	return b.openWith(ctx, b.openToRewind)
}

func (b *Broker) openWith(ctx context.Context, open func(ctx context.Context, rawURL, via string) (broker.Source, error)) (broker.Source, error) {
	rawURL := b.raw
	ensures := b.url != nil && b.url.Has("ensure") && b.url.String("ensure", "") == "true"
	if ensures {
		rawURL = withoutOptions(b.raw, append([]string{"ensure"}, b.ensureOptions...)...)
	}

	s, err := open(ctx, rawURL, "")
	if ensures {
		err = b.explainMissing(err)
	}
	return s, b.Clean(err)
}

// Listens reports whether Open would listen on an address instead of connecting
// to a server. Then there is no server to ask.
func (b *Broker) Listens() bool { return b.listens }

// SenderRetries returns for how long a sender retries, if Listens is true:
// usually, and in rare cases; 0: unknown.
func (b *Broker) SenderRetries() (usual, longest time.Duration) { return b.senderRetries(b.url) }

// CannotRewind says why the broker can't deliver acknowledged messages again,
// and what to do instead; "" if it can.
func (b *Broker) CannotRewind() string { return b.cannotRewind }

// Redelivery returns the longest time after which the broker may deliver a
// message again; 0: unknown.
func (b *Broker) Redelivery(ctx context.Context, s broker.Source) (time.Duration, error) {
	keeper, ok := s.(interface {
		Keeps(ctx context.Context) (time.Duration, error)
	})
	if d := s.Capabilities().Redelivery; d > 0 || !ok {
		return d, nil
	}
	d, err := keeper.Keeps(ctx)
	return d, b.Clean(err)
}

// OpenSource opens the URL that Queue.Source returned, for a worker of the
// demo. If via is not empty, all connections go to this address.
func OpenSource(ctx context.Context, rawURL, via string) (broker.Source, error) {
	b, err := Parse(rawURL)
	if err != nil {
		return nil, err
	}
	s, err := b.open(ctx, rawURL, via)
	return s, b.Clean(err)
}

// MakeQueue makes a queue for one run.
func (b *Broker) MakeQueue(ctx context.Context, run Run) (*Queue, error) {
	q, err := b.makeQueue(ctx, b.url, run)
	return q, b.Clean(err)
}
