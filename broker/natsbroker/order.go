package natsbroker

import (
	"context"
	"fmt"

	"github.com/yekbar-go/yekbar/broker"
)

// NeedOrder says whether the caller relies on the order of the messages; a worker calls it. By
// default, a MaxAckPending of 1 says that.
func (s *Source) NeedOrder(needed bool) { s.unordered.Store(!needed) }

// OrderRisks reports a consumer that lacks the MaxAckPending of 1 with which the source was
// opened. A worker warns of that, and so does yekbar doctor. It doesn't ask the server.
func (s *Source) OrderRisks(context.Context) []broker.Risk {
	if s.config.MaxAckPending != 1 || s.config.SingleActive || s.unordered.Load() {
		return nil
	}

	s.monitor.mu.Lock()
	has := s.monitor.last.consumer.Config.MaxAckPending
	s.monitor.mu.Unlock()
	if has == 1 {
		return nil
	}
	return []broker.Risk{{
		Text: fmt.Sprintf("the source asks for max_ack_pending=1, but the consumer %q exists with %d, so newer messages overtake those of a killed process", s.config.Durable, has),
		Mend: "set the consumer's max_ack_pending to 1 on the server: ensure=true changes no existing consumer",
	}}
}
