package advice

import (
	"strings"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/probe/must"
)

// The program can't reach a store in memory. So a row applies the plan that the command makes.
// A test in cmd/yekbar gives every command of every message to the program's own parser.

var ada = yekbar.Actor{Name: "ada", Reason: "the message says so"}

func (s *site) operator() *operate.Operator {
	o, err := operate.New(s.store)
	must.Succeed(s, err)
	return o
}

// told wants the last message to name this command, and returns the operator to run it with.
func (s *site) told(command string) *operate.Operator {
	s.Helper()
	if !strings.Contains(s.message, command) {
		s.Fatalf("the message doesn't say %q: %s", command, s.message)
	}
	return s.operator()
}

// apply carries out the result of one of the operator's Plan methods.
func apply[R any](s *site, plan *operate.Plan[R], err error) R {
	s.Helper()
	must.Succeed(s, err)
	result, err := plan.Apply(s.Context(), ada)
	must.Succeed(s, err)
	return result
}

func confirmIdentity(s *site) {
	plan, err := s.told("yekbar consumers confirm stock --identity --reason TEXT").PlanConfirmIdentity(s.Context(), "stock", nil)
	apply(s, plan, err)
}
