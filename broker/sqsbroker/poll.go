package sqsbroker

import (
	"errors"
	"time"

	"github.com/yekbar-go/yekbar/broker"
)

// SQS doesn't end a long poll when its client goes away. For the rest of its time, such an
// abandoned poll takes the next message, and hides it. Waiting for the poll would delay each stop
// by up to 20 s, and would not help after a kill. So a poll hides its message only briefly, and
// the source then asks for the full visibility timeout.

const (
	// briefVisibility is how long the source has for that second request.
	briefVisibility = 2 * time.Second
	// plainPolling is how long polls ask for the full timeout themselves, after the second request
	// has failed. The user may lack the right to it, or the network may be too slow.
	plainPolling = 10 * time.Minute
)

// poll waits for one message, at most for SourceConfig.Wait. Only one call runs at a time.
func (s *Source) poll() ([]broker.Delivery, error) {
	visibility := s.pollVisibility()
	deliveries, err := s.request(s.ctx, 1 /* limit */, s.config.Wait, visibility)
	if len(deliveries) == 0 || visibility == s.config.Visibility {
		return deliveries, err
	}

	// The message is hidden only briefly. The worker gets it once it has the full timeout.
	d := deliveries[0].(*delivery) //nolint:forcetypeassert // request has made it
	err = d.Extend(s.calls)
	if err == nil {
		return deliveries, nil
	}

	// The source forgets the message, and SQS delivers it again.
	d.Lose(broker.ErrLost)

	// A real outage says nothing against the second request. A missing right is also reported as
	// ErrOutage, so meaningOf must tell the two apart.
	if errors.Is(err, broker.ErrOutage) && meaningOf(err) == outage {
		return nil, err
	}

	s.pollPlainlyUntil = time.Now().Add(plainPolling)
	return nil, nil
}

// pollVisibility returns for how long the next poll hides its message.
func (s *Source) pollVisibility() time.Duration {
	maxDeliveries := s.queue.maxReceiveCount
	if maxDeliveries == 1 || time.Now().Before(s.pollPlainlyUntil) {
		return s.config.Visibility
	}
	if maxDeliveries == 0 {
		return min(briefVisibility, s.config.Visibility)
	}

	// When several processes stop, their abandoned polls take a message one after the other. Each
	// counts as a delivery, and together they may use up only half of the redrive policy's limit.
	// All these polls end within Wait, so each must hide the message for its share of that time.
	share := roundUp(s.config.Wait / time.Duration(maxDeliveries/2))
	return min(max(briefVisibility, share), s.config.Visibility)
}
