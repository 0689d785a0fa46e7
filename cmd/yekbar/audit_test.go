package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/internal/catalog/audit"
)

func TestTheHelpOfAuditListsEachAction(t *testing.T) {
	_, list, _ := strings.Cut(auditCommand{}.Help(), "action (")
	list, _, _ = strings.Cut(list, ")")
	listed := append(strings.Split(list, ", "), audit.PauseAll, audit.Recover) // the help leaves out the stages of these commands
	for _, action := range audit.Names() {
		if !slices.Contains(listed, action) {
			t.Errorf("the help in audit.go lacks the action %q", action)
		}
	}
}
