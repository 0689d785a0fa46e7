package worker_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/worker"
)

type absentSource struct {
	broker.Source
	cause *atomic.Value
}

func (absentSource) Unwrap() any { return nil }

func (s absentSource) Receive(context.Context, int) ([]broker.Delivery, error) {
	return nil, fmt.Errorf("%w: %s", broker.ErrOutage, s.cause.Load())
}

func TestANewCauseOfAnOutageIsLoggedOnce(t *testing.T) {
	for _, ofBroker := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			var log strings.Builder
			var cause atomic.Value
			cause.Store("connection refused")
			source := newBroker(t, messages(20)...).Source(topic)
			if ofBroker {
				source = absentSource{source, &cause}
			}
			_, stop := startWorker(t, source, &fakeConsumer{process: func(context.Context, *yekbar.Message) error {
				return fmt.Errorf("%w: %s", yekbar.ErrUnavailable, cause.Load())
			}}, worker.Config{Logger: logTo(&log)})
			runFor(10 * time.Minute)
			cause.Store("certificate has expired")
			runFor(10 * time.Minute)
			if err := stop(); err != nil || strings.Count(log.String(), "refused") != 1 || strings.Count(log.String(), "expired") != 1 {
				t.Errorf("Run: %v; want each cause once:\n%s", err, &log)
			}
		})
	}
}
