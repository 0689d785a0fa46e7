package sqsbroker

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/arn"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/service/sqs"

	"github.com/yekbar-go/yekbar/broker/brokerurl"
)

// The schemes of URLs: HTTPS, and HTTP for servers on the same machine or network.
const (
	scheme     = "sqs"
	schemeHTTP = "sqs+http"
)

// schemeARN begins an ARN, which brokerurl reads as a URL with a path of one part.
const schemeARN = "arn"

// These limits replace the connections to an endpoint that has gone silent.
const (
	// dialTimeout is shared by the addresses of a name, so a request has time to try a second one.
	dialTimeout = callTimeout
	// maxIdle is how long an unused connection stays in the pool. Each silent one would cost a
	// request its whole timeout.
	maxIdle = 15 * time.Second
	// pingTimeout is after how long a quiet HTTP/2 connection gets a ping, and how long the answer
	// may take. A request that times out doesn't close such a connection.
	pingTimeout = 10 * time.Second
)

// OpenSource returns a source of the queue that a URL names, with a client of its
// own.
//
//	sqs:///QUEUE?region=eu-central-1            AWS, credentials from its chain
//	sqs:///ACCOUNT/QUEUE?region=eu-central-1    the same, for a queue of another account
//	sqs://KEY:SECRET@HOST[:PORT]/QUEUE          a server over HTTPS
//	sqs+http://KEY:SECRET@127.0.0.1:9324/QUEUE  a server over HTTP
//
// The queue's own URL and its ARN work too, also with options.
//
// Without credentials in the URL, those of the AWS chain are used: environment,
// shared files, the machine's role. The options are:
//
//   - region: default that of the ARN or of a host of AWS; otherwise AWS_REGION and the
//     profile, or us-east-1 with a host
//   - profile
//   - username and password: ID and secret of the access key; also password_file
//     and password_env
//   - session_token, also session_token_file and session_token_env
//   - visibility, wait and unwrap_sns: see SourceConfig
//   - with a host over HTTPS, those of [brokerurl.URL.TLS]
func OpenSource(ctx context.Context, rawURL string) (*Source, error) {
	o, err := parseURL(rawURL)
	if err != nil {
		return nil, err
	}

	c := SourceConfig{
		Queue:      o.queue,
		Visibility: o.u.Duration("visibility", 0),
		Wait:       o.u.Duration("wait", maxWait),
		UnwrapSNS:  o.u.Bool("unwrap_sns", false),
	}
	client, onClose, err := o.newClient(ctx, c.Validate())
	if err != nil {
		return nil, err
	}

	s, err := NewSource(ctx, client, c)
	if err != nil {
		onClose()
		return nil, o.u.Clean(err)
	}
	s.onClose = onClose
	return s, nil
}

// OpenPublisher returns a publisher with a client of its own. The URL is that of
// OpenSource, without visibility, wait and unwrap_sns, and with the option accept_repeats.
// Its queue is PublisherConfig.Queue. The publisher can send to any queue of the region.
func OpenPublisher(ctx context.Context, rawURL string) (*Publisher, error) {
	o, err := parseURL(rawURL)
	if err != nil {
		return nil, err
	}

	c := PublisherConfig{Queue: o.queue, AcceptRepeats: o.u.Bool("accept_repeats", false)}
	client, onClose, err := o.newClient(ctx, nil)
	if err != nil {
		return nil, err
	}

	p, err := NewPublisher(ctx, client, c)
	if err != nil {
		onClose()
		return nil, o.u.Clean(err)
	}
	p.onClose = onClose
	return p, nil
}

// Client returns the client that a URL of OpenSource describes. done closes its
// connections.
func Client(ctx context.Context, rawURL string) (client *sqs.Client, done func(), err error) {
	o, err := parseURL(rawURL)
	if err != nil {
		return nil, nil, err
	}
	return o.newClient(ctx, nil)
}

// A parsedURL has the parts that sources and publishers share.
type parsedURL struct {
	u      *brokerurl.URL
	queue  string
	region string
	host   string // HOST:PORT; "": AWS
}

func parseURL(rawURL string) (*parsedURL, error) {
	u, err := brokerurl.Parse(rawURL, scheme, schemeHTTP, "https", "http", schemeARN)
	if err != nil {
		return nil, fmt.Errorf("yekbar/broker/sqsbroker: %w", err)
	}

	o := &parsedURL{u: u, region: u.String("region", "")}
	if u.Scheme() == schemeARN {
		o.readARN()
	} else {
		o.readPath()
		o.readHost()
	}
	return o, nil
}

func (o *parsedURL) readARN() {
	o.queue = schemeARN + ":" + strings.Join(o.u.Path(), "/")
	a, err := arn.Parse(o.queue)
	if err != nil || a.Service != "sqs" {
		o.u.Problem("it is not the ARN of a queue: use arn:aws:sqs:REGION:ACCOUNT:QUEUE")
	}
	o.region = cmp.Or(o.region, a.Region)
}

func (o *parsedURL) readPath() {
	path := o.u.Path()
	if len(path) == 0 || len(path) > 2 || slices.Contains(path, "") {
		o.u.Problem("the path must be /QUEUE, or /ACCOUNT/QUEUE for a queue of another account")
	}
	o.queue = strings.Join(path, "/")
}

func (o *parsedURL) readHost() {
	u := o.u
	if strings.HasPrefix(u.Name(), u.Scheme()+":///") {
		if u.Scheme() != scheme {
			u.Problem("the URL has no host: %s is for your own server; for AWS write %s:///QUEUE?region=…", u.Scheme(), scheme)
		}
		return
	}

	port := "80"
	if u.Secure() {
		port = "443"
	}
	hosts := u.Hosts(port)
	if len(hosts) > 1 {
		u.Problem("the URL has several hosts: SQS has one endpoint")
	}
	if len(hosts) == 1 {
		o.host = hosts[0]
		name, _, _ := strings.Cut(o.host, ":")
		o.region = cmp.Or(o.region, regionOf(name))
	}
}

// newClient returns a client. It must be called last, because it reports all options that were
// not read. It also reports optionsErr, an error of the options that the caller has read.
func (o *parsedURL) newClient(ctx context.Context, optionsErr error) (client *sqs.Client, onClose func(), err error) {
	profile := o.u.String("profile", "")
	key, secret, credentialsErr := o.u.Credentials()
	_, tokenErr := o.u.Secret("session_token")

	var tlsConfig *tls.Config
	var tlsErr error
	if o.host != "" {
		tlsConfig, tlsErr = o.u.TLS(nil)
	}

	if (key == "") != (secret == "") {
		o.u.Problem("the URL has half of an access key: the user is its ID, and the password its secret")
	}
	if err := errors.Join(credentialsErr, tokenErr, tlsErr, o.u.Done(), optionsErr); err != nil {
		return nil, nil, fmt.Errorf("yekbar/broker/sqsbroker: %w", err)
	}

	httpClient := newHTTPClient(tlsConfig)
	options := []func(*config.LoadOptions) error{config.WithHTTPClient(httpClient)}
	if o.region != "" {
		options = append(options, config.WithRegion(o.region))
	} else if o.host != "" {
		options = append(options, config.WithDefaultRegion("us-east-1"))
	}
	if profile != "" {
		options = append(options, config.WithSharedConfigProfile(profile))
	}
	if key != "" {
		options = append(options, config.WithCredentialsProvider(aws.CredentialsProviderFunc(o.credentials)))
	}

	cfg, err := config.LoadDefaultConfig(ctx, options...)
	if err != nil {
		return nil, nil, fmt.Errorf("yekbar/broker/sqsbroker: the AWS configuration: %w", o.u.Clean(err))
	}
	if cfg.Region == "" {
		return nil, nil, errors.New("yekbar/broker/sqsbroker: there is no region: set the option region, or AWS_REGION")
	}

	// Use the HTTP client of the configuration: it also has the certificates of AWS_CA_BUNDLE.
	if built, ok := cfg.HTTPClient.(*awshttp.BuildableClient); ok {
		httpClient = built
	}

	// A transport keeps its connections open, and Close must close them. The SDK's client doesn't
	// hand out the transport that it uses, so the requests go through a client with a copy of it.
	transport := httpClient.GetTransport()
	noRedirects := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }

	// The SDK itself repeats a request that gets no answer, with up to three attempts by default.
	client = sqs.NewFromConfig(cfg, func(clientOptions *sqs.Options) {
		clientOptions.HTTPClient = &http.Client{Transport: transport, CheckRedirect: noRedirects}
		if o.host != "" {
			clientOptions.BaseEndpoint = aws.String(o.endpoint())
		}
	})
	return client, transport.CloseIdleConnections, nil
}

// newHTTPClient returns a client that replaces silent connections. tlsConfig may be nil.
func newHTTPClient(tlsConfig *tls.Config) *awshttp.BuildableClient {
	client := awshttp.NewBuildableClient().WithTransportOptions(func(t *http.Transport) {
		if tlsConfig != nil {
			t.TLSClientConfig = tlsConfig
		}
		t.IdleConnTimeout = maxIdle
		t.HTTP2 = &http.HTTP2Config{SendPingTimeout: pingTimeout, PingTimeout: pingTimeout, WriteByteTimeout: 2 * pingTimeout}
	})
	return client.WithDialerOptions(func(d *net.Dialer) { d.Timeout = dialTimeout })
}

// endpoint returns the address of the server, for a URL that has a host.
func (o *parsedURL) endpoint() string {
	if o.u.Secure() {
		return "https://" + o.host
	}
	return "http://" + o.host
}

// credentials reads the credentials again for each request, because their file may
// have changed.
func (o *parsedURL) credentials(context.Context) (aws.Credentials, error) {
	key, secret, err := o.u.Credentials()
	token, tokenErr := o.u.Secret("session_token")
	return aws.Credentials{
		AccessKeyID:     key,
		SecretAccessKey: secret,
		SessionToken:    token,

		// The SDK keeps credentials until they expire.
		CanExpire: true,
		Expires:   time.Now(),
	}, errors.Join(err, tokenErr)
}
