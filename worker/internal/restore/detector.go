package restore

import (
	"context"
	"log/slog"

	"github.com/yekbar-go/yekbar/internal/parts/claims"
	"github.com/yekbar-go/yekbar/internal/run/warning"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/worker/internal/deploy"
	"github.com/yekbar-go/yekbar/worker/internal/health"
)

// A Config has the parts of a worker that a [Detector] needs.
type Config struct {
	Consumer    string // the consumer's name
	TakesOver   bool   // worker.Config.TakesOver is set
	Concurrency int    // how many transactions the worker may commit at once

	Store      storage.Backend
	Claims     claims.Reader
	Window     *claims.Window
	Remembered *deploy.Remembered // deploy.Checks.CheckSettings fills it before the first check

	Health   *health.Monitor
	Warnings *warning.Set
	Log      *slog.Logger

	// ConfirmName fails if a rename has moved the consumer's claims, or is moving them.
	ConfirmName func(context.Context) error
	// IsPrepared reports whether the checks of the start have passed.
	IsPrepared func() bool
}

// A Detector notices for one worker that the database has lost commits.
type Detector struct {
	Config
	deploy.Setup

	commits *recentCommits

	// Only CheckAndSave uses the following fields, so they have no lock.
	saved  map[string]string // the positions that this worker has last saved
	border map[string]string // the takeover's border, as followTakeover has last stored it
}

// New returns the detector of one worker. Call [Detector.Use] before its first check.
func New(c Config) *Detector {
	return &Detector{Config: c, commits: newRecentCommits(c.Concurrency)}
}

// Use tells the detector about the worker's source. Call it again if the source opens late.
func (d *Detector) Use(s deploy.Setup) { d.Setup = s }
