package sqlbroker

import (
	"context"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar/broker"
)

// KeepsLonger returns a Risk if SourceConfig.Keep is longer than d, and otherwise the zero Risk.
// A worker asks with the retention of its claims.
func (s *Source) KeepsLonger(_ context.Context, d time.Duration) (broker.Risk, error) {
	if s.config.Keep <= d {
		return broker.Risk{}, nil
	}
	return broker.Risk{
		Text: fmt.Sprintf("the queue %q keeps acknowledged messages for %v", s.config.Queue, s.config.Keep),
		Mend: "lower the option keep",
	}, nil
}
