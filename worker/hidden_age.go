package worker

import (
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
)

var mayBeReplayed = yekbar.Warning{
	Text: "a message was applied that its producer dates before the deleted claims, and the broker doesn't tell its age. If it was replayed, it has taken effect twice",
	Mend: "stop the replay, check your data, and raise yekbar.Config.Retention. If producers send new messages with old times, say so in worker.Config.AllowShortRetention",
}

// warnOfHiddenAge looks at a job that was applied. A producer's clock is too weak a reason to
// set a message aside. A time before the year 2000 is from a clock that was never set.
func (w *Worker) warnOfHiddenAge(j *job) {
	watermark, _, _ := w.window.now()
	if j.d == nil || j.m == nil || watermark.IsZero() || w.config.AllowShortRetention != "" {
		return
	}
	var produced time.Time
	if d, ok := j.d.(broker.Dated); ok {
		produced = d.ProducedAt()
	} else if j.since.IsZero() {
		produced = j.m.Time
	}
	if produced.UTC().Year() >= 2000 && produced.Before(watermark) {
		w.warnings.Saw(w.log, mayBeReplayed, "message", j.name(), "produced", produced, "watermark", watermark)
	}
}
