package mqttbroker

import (
	"context"
	"crypto/sha256"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar/broker"
)

// WatchLosses is for the worker: see broker.LossWatch. A session that is new, although a worker
// has had it before, is a loss. In a group it is not: RemoveSession ends such sessions on purpose.
func (s *Source) WatchLosses(ctx context.Context, w broker.LossWatch) error {
	s.mu.Lock()
	if s.beganSession && s.config.Group == "" && w.Bookmark == s.LossBookmark(ctx) {
		s.noteLostSession()
	}
	s.beganSession = false
	s.mu.Unlock()

	s.losses.Watch(w)
	return s.losses.Flush(ctx)
}

// LossBookmark is for the worker: see broker.LossWatch. It identifies the session.
func (s *Source) LossBookmark(context.Context) string {
	if s.config.Group != "" {
		return "mqtt group"
	}
	return fmt.Sprintf("mqtt %.12x", sha256.Sum256(fmt.Append(nil, s.config.serverNames(), " ", s.config.ClientID)))
}

// noteLostSession notes that the present connection has found no session. s.mu is held.
func (s *Source) noteLostSession() {
	s.losses.Add(broker.Loss{
		Partition: "the session " + s.config.ClientID, Log: s.connectedAt.UTC().Format(time.RFC3339Nano),
		Cause: "the MQTT server no longer had it, and has dropped whatever was waiting or was published meanwhile",
	})
}
