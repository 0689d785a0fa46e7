package worker

import (
	"maps"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/records/minutes"
)

// setup returns the settings that all workers of the consumer must share, and those for operators.
func (w *Worker) setup() minutes.Setup {
	shared := map[string]string{
		"Order":     w.order.String(),
		"HoldKey":   onOff(w.config.DeadKeys == HoldKey),
		"Retention": w.p.Retention().String(),
	}
	if c := w.ownConfig(); c.Scope != "" { // otherwise it is unknown
		shared["Entity"] = onOff(c.Entity)
		shared["OrderingKey"] = onOff(w.keys.fromConfig)
	}
	if s, ok := w.source.(broker.Agreeing); ok {
		maps.Copy(shared, s.SharedSettings())
	}
	return minutes.Setup{Shared: shared, ScalesToZero: w.config.ScalesToZero}
}

func onOff(on bool) string {
	if on {
		return "on"
	}
	return "off"
}

// comparePeer is called for each other running worker of the consumer.
func (w *Worker) comparePeer(_, _ minutes.Peer) []yekbar.Warning {
	if w.order == Unordered || w.brokerKeepsKeys() { // nothing depends on SingleProcess
		return nil
	}
	return []yekbar.Warning{{
		Text: "SingleProcess is set, but a second worker of this consumer runs, so messages lose their order",
		Mend: "run one worker, and stop it before the next one starts (Kubernetes: the strategy Recreate)",
	}}
}
