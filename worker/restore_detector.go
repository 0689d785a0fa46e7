package worker

import (
	"context"
	"log/slog"
	"time"

	"github.com/yekbar-go/yekbar/internal/abilities"
	"github.com/yekbar-go/yekbar/internal/run/warning"
)

// A restoreConfig has the parts of a worker that the detector needs.
type restoreConfig struct {
	consumer    string
	takesOver   bool // worker.Config.TakesOver is set
	concurrency int

	can        *abilities.Set // of the store
	claims     claimReader
	window     *claimWindow
	remembered *remembered

	health   *problems
	warnings *warning.Set
	log      *slog.Logger

	confirmName func(context.Context) error // fails if a rename has moved the claims, or is moving them
	isPrepared  func() bool                 // the checks of the start have passed
}

// A restoreDetector notices that the database has lost commits. It stores how far the consumer has
// acknowledged. Before each write it looks for the witnesses, so that no stored position hides a
// lost COMMIT.
type restoreDetector struct {
	restoreConfig
	deploySetup

	witnesses *witnesses
	saved     map[string]string // the positions last stored; only checkAndSave uses it
	ownFrom   map[string]string // as followTakeover has last stored it
	ownSince  time.Time         // since when ownFrom has not changed
}

// newRestoreDetector returns the detector of one worker. Call use before its first check.
func newRestoreDetector(c restoreConfig) *restoreDetector {
	return &restoreDetector{restoreConfig: c, witnesses: newWitnesses(c.concurrency)}
}

// use is called again if the source opens late.
func (d *restoreDetector) use(s deploySetup) { d.deploySetup = s }
