package operate

import (
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/words"
)

type effectStatsJSON struct {
	Unknown      int64      `json:"unknown"`
	Failed       int64      `json:"failed"`
	Parked       int64      `json:"parked"`
	OldestParked *time.Time `json:"oldest_parked_at"`
}

// newEffectStatsJSON counts the effects among all consumers. It returns nil if none of
// them is an effect.
func newEffectStatsJSON(all []yekbar.ConsumerStatus) *effectStatsJSON {
	var j *effectStatsJSON
	for _, c := range all {
		if !IsEffect(c) {
			continue
		}
		if j == nil {
			j = &effectStatsJSON{}
		}
		unknown := c.Reasons[yekbar.ReasonUnknown]
		j.Unknown, j.Failed, j.Parked = j.Unknown+unknown, j.Failed+c.Dead-unknown, j.Parked+c.Parked
		if oldest := timeJSON(c.OldestParked); oldest != nil && (j.OldestParked == nil || oldest.Before(*j.OldestParked)) {
			j.OldestParked = oldest
		}
	}
	return j
}

// effectsLine prints the line about effects of the status.
func (o *Operator) effectsLine(now time.Time, s *effectStatsJSON) error {
	if s == nil {
		return nil
	}
	parked := fmt.Sprintf("%d parked", s.Parked)
	if s.OldestParked != nil {
		parked += " (the oldest for " + words.Age(now, *s.OldestParked) + ")"
	}
	if err := o.say("\neffects: %d unknown, %d failed, %s", s.Unknown, s.Failed, parked); err != nil {
		return err
	}
	if s.Unknown+s.Failed == 0 {
		return nil
	}
	return o.say("\nwhich ones need a person? %s", o.command("effects", "list"))
}
