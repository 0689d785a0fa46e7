// Package headstart lets the effects of quiet tenants pass the flood of another tenant.
//
// Workers take the effect that has been due for longest. So a quiet tenant's effect is stored
// as due in the past: it has a head start. That needs no column, and leaves no handler idle.
// Nothing starves, because an effect that has been due for [Long] is in front of all new ones.
//
// There are only two head starts. So a store that has passed the old due times must watch
// only two more places in its index. Processes of different releases must agree on them.
package headstart

import (
	"time"

	"github.com/yekbar-go/yekbar"
)

// The head starts.
const (
	Short = time.Hour
	Long  = 2 * time.Hour
)

// ShownDue returns the due time of a parked message for people, which has no head start.
func ShownDue(h *yekbar.HeldMessage) time.Time {
	if h.Reason == yekbar.ReasonPlanned && h.Due.Before(h.At) {
		return h.At
	}
	return h.Due
}
