package worker

import (
	"log/slog"
	"sync/atomic"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/abilities"
	"github.com/yekbar-go/yekbar/internal/records/settings"
	"github.com/yekbar-go/yekbar/internal/run/warning"
)

// A deployConfig has the parts of a worker that the checks need.
type deployConfig struct {
	consumer    string
	takesOver   bool // worker.Config.TakesOver is set
	formerNames []string

	can        *abilities.Set // of the store
	claims     claimReader
	window     *claimWindow
	remembered *remembered

	health   *problems
	warnings *warning.Set
	log      *slog.Logger

	paused       *operatorPause
	fail         func(error)                   // ends the running worker
	sawConsumers func([]yekbar.ConsumerStatus) // gets the list that the start has read
}

// A deploySetup has the facts that are known only when the source is open.
type deploySetup struct {
	source     broker.Source
	positioner broker.Positioner // nil if the source is none
	caps       broker.Capabilities
	forEffects bool            // the worker performs effects
	present    settings.Config // the settings of this start
	pushLimit  int             // for settings.Settings.PushLimit
}

// deployChecks compares a starting worker with the consumers that the database knows.
type deployChecks struct {
	deployConfig
	deploySetup

	awaitedFormer atomic.Bool
	renamed       renamedCheck
	rivals        rivalWatch
}

// newDeployChecks returns the checks of one worker. Call use before the first one.
func newDeployChecks(c deployConfig) *deployChecks { return &deployChecks{deployConfig: c} }

// use is called again if the source opens late.
func (d *deployChecks) use(s deploySetup) { d.deploySetup = s }
