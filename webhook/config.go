package webhook

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar/broker/adapter"
)

// A Format says where a request has the message's ID, type and time.
type Format uint8

// The formats.
const (
	// Standard is Standard Webhooks 1.0. The ID is the header webhook-id. A request
	// without it may be signed with Svix's headers, and its ID is then svix-id. With
	// Config.Unsigned or another scheme, read svix-id with yekbar.IDFromHeader.
	Standard Format = iota
	// GitHub has the ID in the header X-GitHub-Delivery and the type in
	// X-GitHub-Event.
	GitHub
	// Stripe has ID, type and time as id, type and created in the body.
	Stripe
	// CloudEvents is the HTTP binding of CloudEvents 1.0: binary mode, structured
	// mode and batches. The content type tells which one a request uses.
	CloudEvents
	// Shopify has the ID in the header X-Shopify-Webhook-Id, the type in X-Shopify-Topic,
	// the subject in X-Shopify-Shop-Domain and the time in X-Shopify-Triggered-At.
	// X-Shopify-Event-Id is no ID: all webhooks of one action of a merchant share it.
	// Two subscriptions of one topic give two messages.
	Shopify
)

// A new format also needs a case in Source.decode. If its ID is in a header, pass that
// header to raw.
var formatNames = map[Format]string{Standard: "standard", GitHub: "github", Stripe: "stripe", CloudEvents: "cloudevents", Shopify: "shopify"}

// String returns "standard", "github", "stripe", "cloudevents" or "shopify".
func (f Format) String() string { return nameOf(formatNames, f, "Format") }

// A Scheme says how requests are signed, and so which recorded requests an attacker
// can send again. TLS prevents the recording.
//
// SchemeStandard and SchemeStripe sign the time: a recorded request is accepted
// only within Config.Tolerance. SchemeStandard also signs the ID, and Stripe's ID
// is in the signed body, so that such a request is a duplicate. GitHub and Shopify sign
// neither the time nor the ID, and no scheme signs the attributes of CloudEvents in
// binary mode: a recorded request can be sent again under another ID. In structured
// mode the attributes are in the signed body.
type Scheme uint8

// The schemes.
const (
	// SchemeOfFormat is the scheme that belongs to Config.Format. CloudEvents has
	// none of its own and uses SchemeStandard.
	SchemeOfFormat Scheme = iota
	// SchemeStandard is the scheme of Standard Webhooks: HMAC-SHA256 (v1) or
	// Ed25519 (v1a) over ID, time and body.
	SchemeStandard
	// SchemeGitHub is HMAC-SHA256 over the body, in X-Hub-Signature-256. It doesn't
	// sign a time, so a recorded request stays valid forever.
	SchemeGitHub
	// SchemeStripe is HMAC-SHA256 over time and body, in Stripe-Signature.
	SchemeStripe
	// SchemeShopify is HMAC-SHA256 over the body, as base64 in X-Shopify-Hmac-Sha256.
	// It signs no time and no header, not even the shop's name.
	SchemeShopify
)

// A new scheme also needs a case in Scheme.readSignatures, and one in parseKey if its
// secrets are encoded.
var schemeNames = map[Scheme]string{SchemeOfFormat: "format", SchemeStandard: "standard", SchemeGitHub: "github", SchemeStripe: "stripe", SchemeShopify: "shopify"}

// String returns "standard", "github", "stripe", "shopify" or "format".
func (s Scheme) String() string { return nameOf(schemeNames, s, "Scheme") }

func nameOf[T ~uint8](names map[T]string, v T, kind string) string {
	if name, ok := names[v]; ok {
		return name
	}
	return fmt.Sprintf("%s(%d)", kind, uint8(v))
}

// Config configures a Source. Topic is required, and one of Secrets, SecretsFor and
// Unsigned.
type Config struct {
	// Topic is the Topic of all messages.
	Topic string
	// TopicOf returns the topic of a request, such as r.PathValue("shop"). It
	// replaces Topic. If it returns "", the request is answered 404.
	TopicOf func(*http.Request) string
	// Name identifies the subscription to the consumer. It must stay the same over
	// restarts. Default Topic; required with TopicOf.
	Name string
	// Format says where requests have the message's ID, type and time; default
	// Standard.
	Format Format
	// Scheme says how requests are signed; default the scheme of Format.
	Scheme Scheme

	// Secrets verify signatures. A request is accepted if one of them matches, so
	// list the old and the new secret while you change them. SchemeStandard wants
	// whsec_ and base64, or whpk_ and base64 for a public key. For other schemes
	// copy what the sender shows.
	Secrets []string
	// SecretsFor returns the secrets for a request. It replaces Secrets. It may
	// read the headers and the URL, but not the body, and is called by many
	// goroutines at once. If it returns none, the sender is unknown and is answered
	// 401. An error is logged and answered 503.
	SecretsFor func(*http.Request) ([]string, error)
	// Unsigned is the reason why requests are not authenticated here, such as "the
	// gateway in front checks client certificates". A configuration without secrets
	// is refused unless it gives a reason.
	Unsigned string
	// Origins are the senders that get a positive answer when they ask, with an
	// OPTIONS request, whether they may send. CloudEvents describes this request,
	// and Azure Event Grid demands the answer. List the names that they put into
	// WebHook-Request-Origin, or "*" for all. By default the request is answered
	// 405. It authenticates nobody.
	Origins []string
	// Verbatim reads the attributes of events in binary mode without
	// percent-decoding them. Set it for senders that don't percent-encode, such as
	// the official Go SDK of CloudEvents. Otherwise its IDs 50% and 50%25 are read
	// as the same ID. Verbatim changes how IDs and sources with a percent sign are
	// read, which makes their events new messages; see VerbatimFrom. Only with
	// Format CloudEvents.
	Verbatim bool
	// VerbatimFrom limits Verbatim to events whose attribute time is not earlier.
	// Events without that attribute are percent-decoded too. Set it when you add
	// Verbatim to a subscription that has already received events: choose a time
	// when all processes will have Verbatim. A repeat of an earlier event is then
	// still a duplicate. Default: Verbatim applies to all events.
	VerbatimFrom time.Time
	// Tolerance is the largest difference between the time of a signature and the
	// current time, in either direction; default 5 minutes. SchemeGitHub and
	// SchemeShopify sign no time.
	Tolerance time.Duration
	// Now is the clock for Tolerance; default time.Now.
	Now func() time.Time

	// MaxBody is the largest body in bytes. A larger one is answered 413. Default
	// 1 MiB, and 75 MiB with Format GitHub: GitHub's payloads have up to 25 MB, a
	// form makes them up to three times as long, and GitHub doesn't repeat a
	// refused request by itself.
	MaxBody int64
	// MaxBatch is how many messages one request may have; default 100. A larger
	// batch is answered 413.
	MaxBatch int
	// MaxRequests is how many requests may be open at once, each with its body in
	// memory; default 256. Further ones are answered 503. Unless MaxBody is set,
	// all bodies together may have MaxRequests/4 MiB, and at least 64 MiB; beyond
	// that, requests are answered 503 as well. A body takes about four times its
	// size in memory. GitHub repeats no request, so its bodies may have MaxRequests MiB.
	MaxRequests int
	// ReadTimeout is how long reading a body may take; default 10 s.
	ReadTimeout time.Duration
	// QueueWait is how long a message waits until a worker receives it; default
	// 2 s, and 0.5 s with Format Shopify. After that the request is answered 503. A
	// running worker usually receives at once, even if it is busy or paused.
	QueueWait time.Duration
	// Wait is the lease: how long the worker has to apply or park a message. After that
	// its delivery is lost and the request is answered 503. Default 12 s; 7 s with
	// Format GitHub, and 4 s with Shopify. It must be longer than
	// yekbar.Config.Timeout, which is 10 s unless you set it. QueueWait and Wait
	// together must be shorter than the sender's own timeout: Shopify has 5 s, GitHub
	// 10 s, and Standard Webhooks recommends 15 s to 30 s.
	Wait time.Duration
	// RetryAfter is the value of the header Retry-After if the worker chose no
	// delay; default 5 s.
	RetryAfter time.Duration
	// Redelivery is how long the sender may repeat a request. Defaults: Standard
	// 4 days (its recommended schedule ends after 3 days and 4 hours), GitHub
	// 3 days (by hand), Stripe 3 days, Shopify 4 hours, CloudEvents unknown. At Stripe
	// a person can repeat a request for 30 days; the worker warns if claims are kept
	// for less.
	Redelivery time.Duration
	// Logger gets the reasons why requests were refused; default slog.Default().
	Logger *slog.Logger
}

// scheme returns Scheme, or the one that belongs to Format.
func (c *Config) scheme() Scheme {
	switch {
	case c.Scheme != SchemeOfFormat:
		return c.Scheme
	case c.Format == GitHub:
		return SchemeGitHub
	case c.Format == Stripe:
		return SchemeStripe
	case c.Format == Shopify:
		return SchemeShopify
	}
	return SchemeStandard
}

// Validate reports all problems at once.
func (c Config) Validate() error {
	var errs []error
	bad := func(format string, args ...any) {
		errs = append(errs, fmt.Errorf("yekbar/webhook: Config."+format, args...))
	}
	switch {
	case c.Topic == "" && c.TopicOf == nil:
		bad("Topic is empty: name what the requests are about, or set TopicOf")
	case c.Topic != "" && c.TopicOf != nil:
		bad("Topic and TopicOf are both set: use one")
	case c.TopicOf != nil && c.Name == "":
		bad("Name is empty: it is required with TopicOf, because it identifies the subscription")
	}
	if _, ok := formatNames[c.Format]; !ok {
		bad("Format is %d: use Standard, GitHub, Stripe, Shopify or CloudEvents", c.Format)
	}
	if _, ok := schemeNames[c.Scheme]; !ok {
		bad("Scheme is %d: use SchemeStandard, SchemeGitHub, SchemeStripe or SchemeShopify", c.Scheme)
	}
	c.validateSecrets(bad)
	if c.Verbatim && c.Format != CloudEvents {
		bad("Verbatim is set, and Format is %v: it is for CloudEvents", c.Format)
	}
	if !c.Verbatim && !c.VerbatimFrom.IsZero() {
		bad("VerbatimFrom is set without Verbatim: set both")
	}
	if slices.Contains(c.Origins, "") {
		bad("Origins has an empty name: write the sender's name, or \"*\" for all")
	}
	for _, f := range []struct {
		name string
		n    int64
	}{
		{"Tolerance", int64(c.Tolerance)}, {"MaxBody", c.MaxBody}, {"MaxBatch", int64(c.MaxBatch)}, {"MaxRequests", int64(c.MaxRequests)},
		{"ReadTimeout", int64(c.ReadTimeout)}, {"QueueWait", int64(c.QueueWait)}, {"Wait", int64(c.Wait)}, {"RetryAfter", int64(c.RetryAfter)},
		{"Redelivery", int64(c.Redelivery)},
	} {
		if f.n < 0 {
			bad("%s is negative; 0 means the default", f.name)
		}
	}
	return errors.Join(errs...)
}

func (c *Config) validateSecrets(bad func(format string, args ...any)) {
	set := 0
	for _, is := range []bool{len(c.Secrets) > 0, c.SecretsFor != nil, c.Unsigned != ""} {
		if is {
			set++
		}
	}
	switch {
	case set == 0:
		bad("Secrets is empty, so anybody could send messages: set Secrets or SecretsFor, or give the reason in Unsigned")
	case set > 1:
		bad("Secrets, SecretsFor and Unsigned exclude each other: set only one")
	case c.Unsigned != "" && strings.TrimSpace(c.Unsigned) == "":
		bad("Unsigned is blank: give the reason")
	}
	if c.Unsigned != "" && c.Scheme != SchemeOfFormat {
		bad("Scheme and Unsigned are both set: unsigned requests have no scheme, so set only one")
	}
	for i, s := range c.Secrets {
		if _, err := parseKey(c.scheme(), s); err != nil {
			bad("Secrets[%d]: %w", i, err)
		}
	}
}

func (c Config) withDefaults() Config {
	c.Secrets, c.Origins = slices.Clone(c.Secrets), slices.Clone(c.Origins)
	c.Name = cmp.Or(c.Name, c.Topic)
	c.Tolerance = cmp.Or(c.Tolerance, 5*time.Minute)
	c.MaxBatch = cmp.Or(c.MaxBatch, 100)
	c.MaxRequests = cmp.Or(c.MaxRequests, 256)
	c.ReadTimeout = cmp.Or(c.ReadTimeout, 10*time.Second)
	c.QueueWait = cmp.Or(c.QueueWait, c.Format.queueWait())
	c.MaxBody = cmp.Or(c.MaxBody, c.Format.maxBody())
	c.Wait = cmp.Or(c.Wait, c.Format.wait())
	c.RetryAfter = cmp.Or(c.RetryAfter, 5*time.Second)
	c.Logger = adapter.Logger(c.Logger)
	c.Redelivery = cmp.Or(c.Redelivery, defaultRedelivery[c.Format])
	if c.Now == nil {
		c.Now = time.Now
	}
	return c
}

// maxBody returns the default of Config.MaxBody.
func (f Format) maxBody() int64 {
	if f == GitHub {
		return 75 << 20
	}
	return 1 << 20
}

// wait returns the default of Config.Wait.
func (f Format) wait() time.Duration {
	switch f {
	case GitHub:
		return 7 * time.Second
	case Shopify:
		return 4 * time.Second
	default:
		return 12 * time.Second
	}
}

// queueWait returns the default of Config.QueueWait.
func (f Format) queueWait() time.Duration {
	if f == Shopify {
		return 500 * time.Millisecond
	}
	return 2 * time.Second
}

const day = 24 * time.Hour

// defaultRedelivery has the defaults of Config.Redelivery.
var defaultRedelivery = map[Format]time.Duration{Standard: 4 * day, GitHub: 3 * day, Stripe: 3 * day, Shopify: 4 * time.Hour}

// longestRedelivery returns Capabilities.LongestRedelivery: how long a person can
// have an event sent again, if that is longer than the sender repeats it by itself.
func (c *Config) longestRedelivery() time.Duration {
	if c.Redelivery == 0 && c.Format == Stripe {
		return 30 * day
	}
	return 0
}
