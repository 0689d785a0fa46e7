package sqs_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// hideRestoring returns the URL of a proxy for a server that restarts. ElasticMQ opens its
// port before it has restored its queues, and meanwhile says that they don't exist. That
// rightly ends a worker, and SQS never does it. The proxy hangs up instead, as it does while
// the server is down.
func hideRestoring(t testing.TB, server string) string {
	t.Helper()
	target, err := url.Parse(strings.TrimPrefix(server, "sqs+"))
	if err != nil {
		t.Fatal(err)
	}
	proxy := httputil.NewSingleHostReverseProxy(target)
	proxy.ErrorHandler = func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) }
	proxy.ModifyResponse = func(answer *http.Response) error {
		if strings.Contains(answer.Header.Get("X-Amzn-Query-Error"), "QueueDoesNotExist") {
			return errors.New("the queue is not restored yet")
		}
		return nil
	}
	front := httptest.NewServer(proxy)
	t.Cleanup(front.Close)
	return "sqs+" + front.URL
}

func TestHideRestoring(t *testing.T) {
	t.Parallel()
	shared := servers.ElasticMQ(t)
	for server, outage := range map[string]bool{shared: false, hideRestoring(t, shared): true} {
		_, err := open(t.Context(), sourceURL(server, servers.UniqueName("missing")))
		if err == nil || errors.Is(err, broker.ErrOutage) != outage {
			t.Errorf("a missing queue at %s gave the error %v; want an outage: %v", server, err, outage)
		}
	}
}
