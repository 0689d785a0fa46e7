package mqttbroker

import (
	"context"
	"errors"
	"time"

	"github.com/eclipse/paho.golang/paho"
)

// Mosquitto saves a session for its restart, but not the session's shared subscriptions. A client
// learns whether a subscription exists only by ending it. That would open a gap. So a member has
// further shared subscriptions, to topics without messages, and ends those instead: the probes.

// probeFilters are two, so that one stays if a process is killed after it has ended the other.
var probeFilters = []string{"$share/yekbar/yekbar/probe/1", "$share/yekbar/yekbar/probe/2"}

// probes is the state of a member's probes.
type probes struct {
	checked time.Time // the last connection on which they were looked for
	planted bool      // the session had them at the last look, or has got them since
	missing bool      // the last look has found none, and they are not planted again yet
	work    bool      // the server has once answered as it should
	refused bool      // the server refuses them, or doesn't tell whether they exist
}

// checkProbes looks for the probes once on each connection. After an error, the next call tries again.
func (s *Source) checkProbes(ctx context.Context, p *probes) {
	connection := s.connection()
	if s.config.Group == "" || p.refused || connection.IsZero() || connection.Equal(p.checked) {
		return
	}

	found, err := s.findProbe(ctx)
	if err != nil {
		s.noteProbeError(ctx, p, err)
		return
	}
	p.checked = connection
	p.planted = found
	p.missing = !found
	p.work = p.work || found
}

// plantProbes subscribes to missing probes, and reports whether it did.
func (s *Source) plantProbes(ctx context.Context, p *probes) bool {
	if !p.missing || p.refused {
		return false
	}

	var found bool
	err := s.subscribeToProbes(ctx)
	if err == nil {
		found, err = s.findProbe(ctx)
	}
	if err == nil && !found {
		err = errors.New("the server doesn't tell whether a subscription exists")
	}
	if err != nil {
		s.noteProbeError(ctx, p, err)
		return false
	}

	p.planted = true
	p.missing = false
	p.work = true
	return true
}

// findProbe reports whether the session has a probe. If so, it has all of them afterwards.
func (s *Source) findProbe(ctx context.Context) (bool, error) {
	for _, filter := range probeFilters {
		ended, err := s.unsubscribe(ctx, []string{filter})
		if err != nil {
			return false, err
		}
		if len(ended) > 0 {
			return true, s.subscribeToProbes(ctx)
		}
	}
	return false, nil
}

func (s *Source) subscribeToProbes(ctx context.Context) error {
	packet := &paho.Subscribe{}
	for _, filter := range probeFilters {
		packet.Subscriptions = append(packet.Subscriptions, paho.SubscribeOptions{Topic: filter, QoS: 1})
	}
	_, err := sendSubscribe(ctx, s.client, packet)
	return err
}

// noteProbeError gives the probes up if they have never worked. Some servers close the connection
// of a client that subscribes without the right to.
func (s *Source) noteProbeError(ctx context.Context, p *probes, err error) {
	if p.work || ctx.Err() != nil {
		return
	}
	p.refused = true
	p.planted = false
	s.config.Logger.Info("the source can't notice if the MQTT server forgets its shared subscription; for that, let it subscribe to yekbar/probe/+",
		"client_id", s.config.ClientID, "error", err)
}
