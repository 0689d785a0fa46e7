package doctor

import (
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/text/words"
)

// oldEffect is how long an effect may be parked before that is reported, although a
// worker runs.
const oldEffect = time.Hour

// effect checks whether workers make the planned calls of an effect, and whether some
// wait for a person. counted says which of its figures are incomplete.
func (e *examination) effect(c yekbar.ConsumerStatus, counted *operate.Consumer, now time.Time) {
	name := words.ShellQuote(c.Name)
	waits := max(0, now.Sub(c.OldestParked)).Round(time.Second)
	sampled, age := counted.MayBeOlder(), waits.String()
	if sampled {
		age += " or longer"
	}
	if c.Parked > 0 && now.Sub(c.SeenAt) > silentAfter && !counted.ScaledToZero {
		level := Warning
		if waits > oldMessage {
			level = Problem
		}
		mend := "start a worker of this effect (Effect.Worker). If it was renamed, put this name into worker.Config.FormerNames. To give a call up, run " +
			operate.Run("effects resolve", c.Name, "ID").With("--drop").WithReason().Line("")
		e.add("effects", level, mend, "%s: no worker runs, and %s, the oldest for %v", c.Name, waiting(c.Parked, counted.MoreParked), age)
	} else {
		e.consumer(c, counted, false, now)
	}
	if c.Parked > 0 && waits > oldEffect {
		mend := "look at the errors: yekbar effects list " + name + " --all"
		if c.Paused {
			mend = c.PausedBy.Name + " has paused it; " + operate.HowToResume(c, counted.AwaitsRecovery)
		}
		e.add("effects", Warning, mend, "%s: the oldest parked effect has waited for %v", c.Name, age)
	} else if sampled {
		e.add("effects", Warning, "run yekbar doctor --exact, which reads them all",
			"%s: %s; that is too many to tell whether one has waited for more than an hour", c.Name, waiting(c.Parked, counted.MoreParked))
	}
	if n := c.Reasons[yekbar.ReasonUnknown]; n > 0 {
		e.add("effects", Warning, "find out whether the calls were made: yekbar effects list "+name, "%s: %s unknown; Yekbar repeats no call that may have been made, so a person must decide",
			c.Name, words.Count(n, counted.MoreDead && n == c.Dead))
	}
}

// restoredEffects says what to do about effects after a restore of the database.
func (e *examination) restoredEffects() {
	for _, name := range e.effects {
		e.add("restore", Problem, "stop all workers, and run yekbar recover --reason TEXT; see its --help",
			"%s: calls may have been made that the database does not know of", name)
	}
}
