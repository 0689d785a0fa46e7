package sqsbroker

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
)

// meaningForCaller names what an error means for a worker and a relay.
func meaningForCaller(err error) string {
	switch {
	case err == nil:
		return "none"
	case errors.Is(err, broker.ErrOutage):
		return "wait"
	case errors.Is(err, broker.ErrUnroutable):
		return "unroutable"
	case errors.Is(err, broker.ErrTooLarge):
		return "too large"
	case errors.Is(err, broker.ErrLost):
		return "lost"
	case yekbar.IsPermanent(err):
		return "refuse"
	}
	return "count"
}

// answers are possible answers of SQS. want has their meaning while a source is
// created, while it receives, while it settles, and while a message is published.
var answers = []struct {
	status int
	body   string // with the status; "": nothing
	query  string // the code of the query protocol
	want   [4]string
}{
	{503, "", "", [4]string{"wait", "wait", "wait", "wait"}},
	{429, "", "", [4]string{"wait", "wait", "wait", "wait"}},
	{408, "", "", [4]string{"wait", "wait", "wait", "wait"}},
	{404, "", "", [4]string{"wait", "wait", "wait", "wait"}}, // the answer is not from SQS
	{502, "<html>Bad Gateway</html>", "", [4]string{"wait", "wait", "wait", "wait"}},
	{500, `{"__type":"com.amazon.coral.service#SomethingNew"}`, "", [4]string{"wait", "wait", "wait", "wait"}},
	{408, `{"__type":"SomethingSlow"}`, "", [4]string{"wait", "wait", "wait", "wait"}},
	{429, `{"__type":"SomethingBusy"}`, "", [4]string{"wait", "wait", "wait", "wait"}},
	{403, `{"__type":"com.amazon.coral.service#ExpiredTokenException","message":"The security token included in the request is expired"}`, "", [4]string{"wait", "wait", "wait", "wait"}},
	{403, `{"__type":"com.amazon.coral.service#InvalidClientTokenId"}`, "", [4]string{"wait", "wait", "wait", "wait"}},
	{400, `{"__type":"com.amazonaws.sqs#RequestThrottled"}`, "", [4]string{"wait", "wait", "wait", "wait"}},
	{400, `{"__type":"com.amazonaws.sqs#OverLimit"}`, "", [4]string{"wait", "wait", "wait", "wait"}},
	{400, `{"__type":"com.amazonaws.sqs#KmsThrottled"}`, "KMS.ThrottlingException;Sender", [4]string{"wait", "wait", "wait", "wait"}},
	{400, `{"__type":"SlowDown"}`, "", [4]string{"wait", "wait", "wait", "wait"}}, // only the SDK's own table has it
	{400, `{"__type":"com.amazonaws.sqs#KmsDisabled"}`, "KMS.DisabledException;Sender", [4]string{"count", "wait", "wait", "wait"}},
	{403, `{"__type":"com.amazon.coral.service#AccessDeniedException"}`, "", [4]string{"count", "wait", "wait", "wait"}},
	{400, `{"__type":"com.amazonaws.sqs#QueueDoesNotExist"}`, "AWS.SimpleQueueService.NonExistentQueue;Sender", [4]string{"count", "wait", "wait", "unroutable"}},
	{400, `{"__type":"com.amazonaws.sqs#QueueDoesNotExist"}`, "com.amazonaws.sqs#QueueDoesNotExist;Sender", [4]string{"count", "wait", "wait", "unroutable"}}, // ElasticMQ
	{400, `{"__type":"com.amazonaws.sqs#InvalidMessageContents"}`, "", [4]string{"count", "count", "count", "refuse"}},
	{400, `{"__type":"com.amazonaws.sqs#BatchRequestTooLong"}`, "AWS.SimpleQueueService.BatchRequestTooLong;Sender", [4]string{"count", "count", "count", "too large"}},
	{413, "<html>Too Large</html>", "", [4]string{"count", "count", "count", "too large"}}, // from a proxy
	{400, `{"__type":"com.amazonaws.sqs#UnsupportedOperation"}`, "", [4]string{"count", "count", "count", "count"}},
	{400, `{"__type":"InvalidParameterValue"}`, "", [4]string{"count", "count", "count", "count"}},
	{400, `{"__type":"SomethingWrong"}`, "", [4]string{"count", "count", "count", "count"}},
}

// TestMeaningOfEachAnswer gives each answer to each kind of request. An ordinary
// outage must not end a worker or count an attempt.
func TestMeaningOfEachAnswer(t *testing.T) {
	t.Parallel()
	for _, a := range answers {
		t.Run(fmt.Sprint(a.status, a.body, a.query), func(t *testing.T) {
			t.Parallel()
			var broken atomic.Pointer[string] // the action that fails
			s := &service{messages: 1, calls: map[string]int{}}
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if action := broken.Load(); action == nil || !strings.HasSuffix(r.Header.Get("X-Amz-Target"), "."+*action) {
					s.ServeHTTP(w, r)
					return
				}
				if a.query != "" {
					w.Header().Set("X-Amzn-Query-Error", a.query)
				}
				w.WriteHeader(a.status)
				_, _ = w.Write([]byte(a.body))
			}))
			defer server.Close()
			options := clientOf(server).Options()
			options.Retryer = aws.NopRetryer{}
			client := sqs.New(options)
			breaks := func(action string) { broken.Store(&action) }

			breaks("GetQueueUrl")
			_, connecting := NewSource(t.Context(), client, SourceConfig{Queue: "orders"})
			breaks("")
			source, ds := receiveN(t, client, 1)
			breaks("ReceiveMessage")
			fresh, _ := receiveN(t, client, 0)
			if _, err := fresh.Receive(t.Context(), 1); meaningForCaller(err) != a.want[0] {
				t.Errorf("the first Receive returned %v, want %s", err, a.want[0])
			}
			_, receiving := source.Receive(t.Context(), 1)
			breaks("DeleteMessageBatch")
			settling := ds[0].Ack(t.Context())
			breaks("SendMessageBatch")
			p, err := NewPublisher(t.Context(), client, PublisherConfig{})
			if err != nil {
				t.Fatal(err)
			}
			publishing := p.Publish(t.Context(), []*yekbar.Message{{Topic: "orders", Payload: []byte("x")}})
			s.mu.Lock()
			s.refuse = func(string, string) string { return "" }
			s.mu.Unlock()
			for i, err := range []error{connecting, receiving, settling, publishing} {
				if got := meaningForCaller(err); got != a.want[i] {
					t.Errorf("%s: %s, want %s: %v", []string{"making a source", "receiving", "settling", "publishing"}[i], got, a.want[i], err)
				}
			}
		})
	}
}

// TestEverySDKErrorHasAMeaning fails when a new version of the SDK adds an error.
func TestEverySDKErrorHasAMeaning(t *testing.T) {
	t.Parallel()
	n := 0
	for name, entry := range sqs.TypeRegistry.Entries {
		if _, ok := entry.New().(error); !ok {
			continue
		}
		n++
		if _, code, _ := strings.Cut(name, "#"); codes[code] == unknown {
			t.Errorf("%s has no meaning", code)
		}
	}
	if n == 0 {
		t.Error("the SDK's registry has no error, so this test checks nothing")
	}
}

// TestOneBadMessageInABatch has a service that refuses the whole request because of
// one message. The others must be published.
func TestOneBadMessageInABatch(t *testing.T) {
	t.Parallel()
	s := &service{calls: map[string]int{}, refuse: func(string, string) string { return "" }}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil || bytes.Contains(body, []byte("bad")) {
			w.WriteHeader(http.StatusBadRequest)
			_, _ = w.Write([]byte(`{"__type":"com.amazonaws.sqs#InvalidMessageContents"}`))
			return
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
		s.ServeHTTP(w, r)
	}))
	defer server.Close()
	p, err := NewPublisher(t.Context(), clientOf(server), PublisherConfig{})
	if err != nil {
		t.Fatal(err)
	}
	var ms []*yekbar.Message
	for _, payload := range []string{"a", "bad", "c"} {
		ms = append(ms, &yekbar.Message{Topic: "orders", Payload: []byte(payload)})
	}
	err = p.Publish(t.Context(), ms)
	var partial *broker.PublishError
	if !errors.As(err, &partial) || len(partial.Failed) != 1 || !yekbar.IsPermanent(partial.Failed[1]) {
		t.Errorf("Publish returned %v", err)
	}
}
