package recovery

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/settings"
)

// A worker raises the alarm when it finds that the database has lost claims. The database has then
// also forgotten calls, so no call may begin until a person has run yekbar recover.
//
// The alarm is a [State] in the audit log. It belongs to no consumer, so no rename and no pause can
// change it. The stores obey it in BeginCall and in SetPaused. The effects are paused as well, so
// that their workers take no calls, and say why in Health.

// alarmSubject has the stages Begun and Finished. Names has the consumer that found the loss.
const alarmSubject Subject = audit.Alarm

// An Alarm is an open alarm.
type Alarm struct {
	FoundBy string // a consumer
	FoundAt time.Time

	state       State    // not open if only the settings have the alarm
	stillPaused []string // the effects that such an alarm holds
}

// Holds reports whether c is an effect that must make no call. A nil Alarm holds nothing.
func (a *Alarm) Holds(c yekbar.ConsumerStatus) bool {
	if a == nil || c.Subscription != Effects {
		return false
	}
	return a.state.Holds(c.Name) || slices.Contains(a.stillPaused, c.Name)
}

// Report says what was found, and how to end the alarm.
func (a *Alarm) Report() yekbar.Warning { return settings.LossReport(a.FoundAt) }

// ReadAlarm returns the open alarm, or nil.
func ReadAlarm(ctx context.Context, store storage.Backend) (*Alarm, error) {
	// The tables of an old backup have no settings.
	all, now, err := settings.Read(ctx, store)
	if err != nil && !errors.Is(err, yekbar.ErrSchema) {
		return nil, err
	}
	return AlarmWith(ctx, store, all, now)
}

// AlarmWith is ReadAlarm for a caller that has read the settings. If the audit log can't be read,
// it returns the error together with any alarm that the settings show.
func AlarmWith(ctx context.Context, store storage.Backend, all map[string]settings.Settings, now time.Time) (*Alarm, error) {
	s, err := alarmSubject.Read(ctx, store)
	if err == nil && s.Open() {
		return alarmOf(s), nil
	}

	alarm, settingsErr := alarmInSettings(ctx, store, all, now)
	return alarm, errors.Join(err, settingsErr)
}

// alarmOf returns the alarm of an open state. The first entry of an alarm has no Began.
func alarmOf(s State) *Alarm {
	a := &Alarm{FoundAt: s.Began, state: s}
	if a.FoundAt.IsZero() {
		a.FoundAt = s.Entry.At
	}
	if len(s.Names) > 0 {
		a.FoundBy = s.Names[0]
	}
	return a
}

// RaiseAlarm stores the alarm, unless it already holds all effects. It pauses no effect.
func RaiseAlarm(ctx context.Context, store storage.Backend, foundBy string) error {
	s, err := alarmSubject.Read(ctx, store)
	if err != nil || s.Open() && len(s.Marked) == 0 {
		return err
	}
	return alarmSubject.Write(ctx, store, State{Stage: Begun, Names: []string{foundBy}}, settings.Alarm())
}

// Release lets the effects go on whose calls a recovery has marked. The alarm holds all others.
func (a *Alarm) Release(ctx context.Context, store storage.Backend, marked []string, by yekbar.Actor) error {
	return alarmSubject.Write(ctx, store, State{Stage: Begun, Began: a.FoundAt, Names: []string{a.FoundBy}, Marked: marked}, by)
}

// EndAlarm ends the alarm in the audit log, if there is one. It resumes no effect.
func EndAlarm(ctx context.Context, store storage.Backend, by yekbar.Actor) error {
	s, err := alarmSubject.Read(ctx, store)
	if err != nil || !s.Open() {
		return err
	}
	return alarmSubject.Write(ctx, store, State{Stage: Finished}, by)
}

// JoinAlarm pauses an effect that the alarm holds. It leaves the pause of a person or of a recovery
// as it is. A worker calls it at its start, and when the store refuses a call.
func JoinAlarm(ctx context.Context, store storage.Backend, effect string) error {
	s, err := alarmSubject.Read(ctx, store)
	if err != nil || !s.Holds(effect) {
		return err
	}

	pausedBy, wasPaused, err := store.Paused(ctx, effect)
	if err != nil || !ByAlarm.Replaces(PauseOf(yekbar.ConsumerStatus{Paused: wasPaused, PausedBy: pausedBy})) {
		return err
	}
	if err := store.SetPaused(ctx, effect, true, settings.Alarm()); err != nil {
		return err
	}

	// The alarm may have ended before this pause was written. Nobody else would end the pause.
	s, err = alarmSubject.Read(ctx, store)
	if err != nil || s.Holds(effect) {
		return err
	}
	if wasPaused {
		return store.SetPaused(ctx, effect, true, pausedBy)
	}
	_, err = EndPause(ctx, store, effect, s.Entry.By)
	return err
}

// EndPause ends the pause that a command has made. If the alarm holds the effect, the pause
// becomes the alarm's instead, and so ends with the alarm.
func EndPause(ctx context.Context, store storage.Backend, consumer string, by yekbar.Actor) (resumed bool, _ error) {
	err := store.SetPaused(ctx, consumer, false, by)
	if errors.Is(err, yekbar.ErrRestoreAlarm) {
		return false, store.SetPaused(ctx, consumer, true, settings.Alarm())
	}
	return err == nil, err
}

// CheckResume is for a store's SetPaused. It returns yekbar.ErrRestoreAlarm if the alarm holds the
// consumer.
func CheckResume(ctx context.Context, store storage.Backend, consumer string) error {
	alarm, err := ReadAlarm(ctx, store)
	if err != nil || alarm == nil {
		return err
	}

	all, err := store.ListConsumers(ctx)
	if slices.ContainsFunc(all, func(c yekbar.ConsumerStatus) bool { return c.Name == consumer && alarm.Holds(c) }) {
		return yekbar.ErrRestoreAlarm
	}
	return err
}

// CheckCall is for a store's BeginCall. It returns yekbar.ErrRestoreAlarm if the alarm holds the
// effect. detail is that of the newest entry with the consumer audit.Everyone and the message ID
// audit.Alarm, or nil. pgxstore has the same rule in SQL.
func CheckCall(detail []byte, effect string) error {
	if len(detail) == 0 {
		return nil
	}

	s, err := alarmSubject.parse(detail)
	if err == nil && s.Holds(effect) {
		return yekbar.ErrRestoreAlarm
	}
	return err
}
