// Package restore notices that the database has lost commits.
package restore

import (
	"context"
	"log/slog"
	"time"

	"github.com/yekbar-go/yekbar/internal/abilities"
	"github.com/yekbar-go/yekbar/internal/run/warning"
	"github.com/yekbar-go/yekbar/worker/internal/claims"
	"github.com/yekbar-go/yekbar/worker/internal/deploy"
	"github.com/yekbar-go/yekbar/worker/internal/health"
)

// A Config has the parts of a worker that the detector needs.
type Config struct {
	Consumer    string
	TakesOver   bool // worker.Config.TakesOver is set
	Concurrency int

	Can        *abilities.Set // of the store
	Claims     claims.Reader
	Window     *claims.Window
	Remembered *deploy.Remembered

	Health   *health.Monitor
	Warnings *warning.Set
	Log      *slog.Logger

	ConfirmName func(context.Context) error // fails if a rename has moved the claims, or is moving them
	IsPrepared  func() bool                 // the checks of the start have passed
}

// A Detector notices that the database has lost commits. It stores how far the consumer has
// acknowledged. Before each write it looks for the witnesses, so that no stored position hides a
// lost COMMIT.
type Detector struct {
	Config
	deploy.Setup

	commits  *recentCommits
	saved    map[string]string // the positions last stored; only CheckAndSave uses it
	ownFrom  map[string]string // as followTakeover has last stored it
	ownSince time.Time         // since when ownFrom has not changed
}

// New returns the detector of one worker. Call use before its first check.
func New(c Config) *Detector {
	return &Detector{Config: c, commits: newRecentCommits(c.Concurrency)}
}

// Use is called again if the source opens late.
func (d *Detector) Use(s deploy.Setup) { d.Setup = s }
