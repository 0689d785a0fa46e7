package storetest_test

import (
	"context"
	"errors"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
)

const alarmHolds = "effects: during the alarm of a restore, no call begins and no effect is resumed"

var alarmTwins = []twin{
	{"begins calls during an alarm", []string{alarmHolds}, calls(func(r *right, s *calling) {
		s.begin = func(ctx context.Context, consumer, messageID string, version yekbar.Version, repeat time.Duration) (storage.EffectCalls, bool, error) {
			c, begun, err := r.BeginCall(ctx, consumer, messageID, version, repeat)
			if errors.Is(err, yekbar.ErrRestoreAlarm) {
				return storage.EffectCalls{Calls: 1}, true, nil
			}
			return c, begun, err
		}
	})},
	{"doesn't refuse a resume during an alarm", []string{alarmHolds}, func(r *right, _ *instance) yekbar.Store[tx] { return resuming{r} }},
}

type resuming struct{ *right }

func (s resuming) SetPaused(ctx context.Context, consumer string, paused bool, by yekbar.Actor) error {
	if err := s.right.SetPaused(ctx, consumer, paused, by); !errors.Is(err, yekbar.ErrRestoreAlarm) {
		return err
	}
	return nil
}
