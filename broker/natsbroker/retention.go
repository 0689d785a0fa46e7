package natsbroker

import (
	"context"
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar/broker"
)

// KeepsLonger says why the stream keeps acknowledged messages for longer than d, or returns the
// zero Risk. A worker asks with the retention of its claims. Like Risks, it doesn't ask the server.
func (s *Source) KeepsLonger(_ context.Context, d time.Duration) (broker.Risk, error) {
	s.monitor.mu.Lock()
	stream := s.monitor.last.stream
	s.monitor.mu.Unlock()

	risk := broker.Risk{Mend: "give the stream a max_age below that retention"}
	switch {
	case stream.Config.Retention != jetstream.LimitsPolicy:
		return broker.Risk{}, nil
	case stream.Config.MaxAge > d:
		risk.Text = fmt.Sprintf("the stream %q has a max_age of %v", s.config.Stream, stream.Config.MaxAge)
	case stream.Config.MaxAge == 0 && stream.State.Msgs > 0 && time.Since(stream.State.FirstTime) > d:
		// Other limits or a purge may remove messages in time, so only an old one is proof.
		risk.Text = fmt.Sprintf("the stream %q has no max_age, and has older messages", s.config.Stream)
	default:
		return broker.Risk{}, nil
	}
	return risk, nil
}
