package settings

import "github.com/yekbar-go/yekbar"

// Renamed returns the actor that pauses a former name. The pause stops a worker of any
// release that still uses the name, and would not find the moved claims.
func Renamed() yekbar.Actor {
	return yekbar.Actor{Name: "yekbar", Reason: "the consumer was renamed: stop the workers that use this name"}
}
