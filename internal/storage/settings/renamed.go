package settings

import (
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar"
)

// RenameNotice is the time between the pause of a former name and the move of its claims.
const RenameNotice = 6 * time.Second

// ErrMoveWaits is the error of Register between these two. See storage.Registration.PauseFirst.
var ErrMoveWaits = fmt.Errorf("%w: the claims of a former name have not moved yet", yekbar.ErrTransient)

// Renamed returns the actor that pauses a former name. The pause stops a worker of any
// release that still uses the name, and would not find the moved claims. The SQL function
// claim knows its text.
func Renamed() yekbar.Actor {
	return yekbar.Actor{Name: "yekbar", Reason: "the consumer was renamed: stop the workers that use this name"}
}
