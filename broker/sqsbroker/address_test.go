package sqsbroker

import (
	"errors"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
)

const partner = "123456789012"

// newPartnerService returns a server whose queues all belong to another account, and its address.
func newPartnerService(t *testing.T) (s *service, host string) {
	t.Helper()
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	s = &service{owner: partner, messages: 1, refuse: func(_, _ string) string { return "" }, calls: map[string]int{}}
	server := httptest.NewServer(s)
	t.Cleanup(server.Close)
	t.Setenv("AWS_ENDPOINT_URL_SQS", server.URL) // for URLs without a host
	return s, server.Listener.Addr().String()
}

const login = "?username=ada&password=lovelace"

func TestAQueueOfAnotherAccountOpens(t *testing.T) {
	s, host := newPartnerService(t)
	s.attributes = map[string]map[string]string{
		"orders": {"MessageRetentionPeriod": "60", "RedrivePolicy": `{"deadLetterTargetArn":"arn:aws:sqs:us-east-1:` + partner + `:dead","maxReceiveCount":5}`},
	}

	for _, url := range []string{
		"sqs+http://" + host + "/" + partner + "/orders" + login,
		"sqs:///" + partner + "/orders" + login + "&region=us-east-1",
		"http://" + host + "/" + partner + "/orders" + login,
		"arn:aws:sqs:eu-central-1:" + partner + ":orders" + login,
	} {
		s.mu.Lock()
		s.messages = 1
		s.mu.Unlock()

		source, err := OpenSource(t.Context(), url)
		if err != nil {
			t.Fatal(err)
		}
		// The account is no part of a name that the database stores, so a queue may move.
		if caps := source.Capabilities(); caps.Subscription != "sqs orders" || caps.LongestRedelivery != 2*time.Minute {
			t.Errorf("%s: %+v", url, caps)
		}
		ds, err := source.Receive(t.Context(), 1)
		if err != nil {
			t.Fatal(err)
		}
		if m, err := ds[0].Message(); err != nil || m.Topic != "orders" {
			t.Errorf("%s: %+v, %v", url, m, err)
		}

		p, err := OpenPublisher(t.Context(), url)
		if err != nil {
			t.Fatal(err)
		}
		err = p.Publish(t.Context(), []*yekbar.Message{{Topic: "orders"}, {Topic: "shipments"}})
		if err := errors.Join(err, p.Close(t.Context()), source.Close(t.Context())); err != nil {
			t.Errorf("%s: %v", url, err)
		}
	}
}

func TestATopicNamesAQueueOfAnotherAccount(t *testing.T) {
	s, host := newPartnerService(t)
	s.refuse = func(_, body string) string { return map[string]string{"first": "InternalError"}[body] }
	p, err := NewPublisher(t.Context(), clientOf(&httptest.Server{URL: "http://" + host}), PublisherConfig{})
	if err != nil {
		t.Fatal(err)
	}

	for topic, want := range map[string]string{
		partner + "/orders": "",
		"https://sqs.us-east-1.amazonaws.com/" + partner + "/orders": "",
		"arn:aws:sqs:us-east-1:" + partner + ":orders":               "",
		"arn:aws:sqs:eu-west-1:" + partner + ":orders":               "region=eu-west-1",
		"https://sqs.eu-west-1.amazonaws.com/" + partner + "/orders": "region=eu-west-1",
		"orders":              "name it as ACCOUNT/QUEUE",
		"210987654321/orders": "the queue's policy",
	} {
		err := p.Publish(t.Context(), []*yekbar.Message{{Topic: topic}})
		if (err == nil) != (want == "") || errors.Is(err, broker.ErrOutage) || (err != nil && !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: %v, want %q", topic, err, want)
		}
	}

	fifo := partner + "/orders.fifo"
	err = p.Publish(t.Context(), []*yekbar.Message{{Topic: fifo, OrderingKey: "k", Payload: []byte("first")}, {Topic: fifo, OrderingKey: "k"}})
	if failure := new(broker.PublishError); errors.As(err, &failure) && len(failure.Confirmed) > 0 || err == nil {
		t.Errorf("a message has overtaken a failed one of its key: %v", err)
	}
}

func TestNobodyIsAdvisedToCreateAQueueOfAnotherAccount(t *testing.T) {
	s, host := newPartnerService(t)
	client := clientOf(&httptest.Server{URL: "http://" + host})
	const name = "210987654321/orders"

	_, opening := NewSource(t.Context(), client, SourceConfig{Queue: name})
	for _, err := range []error{opening, EnsureQueue(t.Context(), client, QueueConfig{Name: name})} {
		if err == nil || strings.Contains(err.Error(), "create") || !strings.Contains(err.Error(), "sqs:GetQueueUrl") {
			t.Errorf("the error is %v", err)
		}
	}
	if s.calls["CreateQueue"] > 0 {
		t.Error("EnsureQueue has tried to create the queue")
	}
}

// The SDK's own rules give the hosts. They are only compared, and never contacted.
func TestAQueueOfAnotherRegionIsRefusedOnEveryHost(t *testing.T) {
	regions := map[string]string{
		"queue.amazonaws.com":                                     "us-east-1",
		"Queue.AmazonAWS.com.:443":                                "us-east-1",
		"eu-west-1.queue.amazonaws.com":                           "eu-west-1",
		"cn-north-1.queue.amazonaws.com.cn":                       "cn-north-1",
		"vpce-0a1-b2-eu-west-1a.sqs.eu-west-1.vpce.amazonaws.com": "eu-west-1",
		"vpce-0a1-b2.sqs-fips.us-east-2.vpce.api.aws":             "us-east-2",
		"vpce-0a1-b2.sqs.cn-north-1.vpce.amazonaws.com.cn":        "cn-north-1",
	}
	oneOfEachPartition := []string{"us-east-1", "cn-north-1", "us-gov-west-1", "eusc-de-east-1", "us-iso-east-1", "us-isob-east-1", "eu-isoe-west-1", "us-isof-south-1"}
	for _, region := range oneOfEachPartition {
		for variant := range 4 {
			parameters := sqs.EndpointParameters{Region: &region, UseFIPS: aws.Bool(variant&1 != 0), UseDualStack: aws.Bool(variant&2 != 0)}
			endpoint, err := sqs.NewDefaultEndpointResolverV2().ResolveEndpoint(t.Context(), parameters)
			if err != nil {
				t.Fatal(err)
			}
			regions[endpoint.URI.Host] = region
		}
	}

	_, local := newPartnerService(t)
	client := sqs.New(clientOf(&httptest.Server{URL: "http://" + local}).Options(), func(o *sqs.Options) { o.Region = "eu-north-1" })
	for host, region := range regions {
		_, err := NewSource(t.Context(), client, SourceConfig{Queue: "https://" + host + "/" + partner + "/orders"})
		if !errors.Is(err, errRegion) || !strings.Contains(err.Error(), "region="+region) {
			t.Errorf("%s: %v; want a refusal that names %s", host, err, region)
		}
	}
}

func TestTheRegionComesFromTheHost(t *testing.T) {
	for url, want := range map[string]string{
		"https://sqs.eu-central-1.amazonaws.com/1/orders":               "eu-central-1",
		"sqs://sqs.eu-central-1.amazonaws.com/orders":                   "eu-central-1",
		"sqs://sqs.eu-central-1.amazonaws.com/orders?region=us-east-2":  "us-east-2",
		"https://sqs-fips.us-east-2.amazonaws.com/1/orders":             "us-east-2",
		"https://sqs.cn-north-1.amazonaws.com.cn/1/orders":              "cn-north-1",
		"https://sqs.eu-west-1.api.aws/1/orders":                        "eu-west-1",
		"https://eu-west-1.queue.amazonaws.com/1/orders":                "eu-west-1",
		"https://vpce-0a1-b2.sqs.eu-west-1.vpce.amazonaws.com/1/orders": "eu-west-1",
		"sqs+http://sqs.eu-west-1.localhost.example:4566/000000/orders": "",
		"sqs:orders": "",
	} {
		if o, err := parseURL(url); err != nil || o.region != want {
			t.Errorf("%s: %+v, %v; want the region %q", url, o, err, want)
		}
	}
}
