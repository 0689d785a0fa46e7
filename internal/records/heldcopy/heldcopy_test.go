package heldcopy

import (
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
)

func TestAnEntryGetsOnlyContentThatErasingFinds(t *testing.T) {
	h := &yekbar.HeldMessage{Errors: []string{"secret"}}
	for action, want := range map[string]struct{ errors, detail bool }{
		audit.Discard: {true, true}, audit.Replay: {true, false}, audit.Due: {}, "without-a-row": {},
	} {
		e := yekbar.AuditEntry{Action: action}
		Remember(&e, h)
		err := Keep(&e, h)
		if (e.Errors != nil) != want.errors || (e.Detail != nil) != want.detail || (err == nil) != want.detail {
			t.Errorf("%s: got %+v, %v; want %+v", action, e, err, want)
		}
	}
}
