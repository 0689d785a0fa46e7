package worker

import (
	"errors"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/records/recovery"
)

// A PauseCause says why a consumer or an effect is paused. It is "" if there is no pause.
type PauseCause string

const (
	// PausedByPerson is a planned pause, made with yekbar pause (also with --all) or the console.
	PausedByPerson PauseCause = "person"
	// PausedByRecovery is the pause of yekbar recover. It lasts until yekbar recover --finish.
	PausedByRecovery PauseCause = "recovery"
	// PausedByRestore is the pause of all effects after a worker has found that the database
	// has lost claims. Only yekbar recover ends it. Effects also have this cause in a database
	// that was loaded from a dump, until yekbar recover or yekbar resume --all.
	PausedByRestore PauseCause = "restore"
	// PausedByRename stops a worker that still uses the former name of a consumer.
	PausedByRename PauseCause = "rename"
	// PausedByFailures says that the consumer has paused itself, because every message fails.
	// Worker.Health reports that, too.
	PausedByFailures PauseCause = "failures"
)

// pauseCause returns why the consumer is paused, or "". A stored pause goes before a self-pause,
// because a person who pauses a failing consumer knows of its failures.
func (w *Worker) pauseCause() PauseCause {
	if w.operatorPause.IsInCopy() {
		return PausedByRestore
	}
	if by := w.operatorPause.LastActor(); by != nil && w.operatorPause.IsPaused() {
		return storedPauseCause(*by)
	}
	if errors.Join(w.unfitDatabase.Problem(), w.failingHandler.Problem(), w.health.UnansweredCalls()) != nil {
		return PausedByFailures
	}
	return ""
}

// storedPauseCause returns the cause of a pause that is stored in the database.
func storedPauseCause(by yekbar.Actor) PauseCause {
	switch recovery.PauseOf(yekbar.ConsumerStatus{Paused: true, PausedBy: by}) {
	case recovery.ByAlarm:
		return PausedByRestore
	case recovery.ByRename:
		return PausedByRename
	case recovery.ByRecovery:
		return PausedByRecovery
	}
	return PausedByPerson
}
