package upkeep_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/operator/doctor"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/operator/recovering"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/yekbartest"
)

// restoreFinding returns doctor's comparison of the claims with the acknowledged orders.
func (s *site) restoreFinding(st store) doctor.Finding {
	source := s.broker.Source("orders")
	defer func() { must.Succeed(s, source.Close(s.Context())) }()

	asked := &doctor.Broker{Consumer: "orders", Compared: doctor.Compare(s.Context(), "orders", source, whole.Backend(st))}
	findings := doctor.Examine(s.Context(), doctor.Patient{Store: st, Broker: asked})
	return findings[slices.IndexFunc(findings, func(f doctor.Finding) bool { return f.Check == "restore" })]
}

func TestDoctorTakesNoResetForARestore(t *testing.T) {
	each(t, onSQLite, func(s *site) {
		st := s.migrate()
		s.sell(st, "a")
		yekbartest.Reset(s, st)
		if f := s.restoreFinding(st); f.Level != doctor.Skipped {
			s.Errorf("after the reset: %+v", f)
		}

		s.sell(st, "b")
		if f := s.restoreFinding(st); f.Level != doctor.OK {
			s.Errorf("after the next order: %+v", f)
		}
	})
}

// A person has acknowledged an order by hand.
func TestAdviceOfDoctorAboutMissingClaims(t *testing.T) {
	for advice, before := range map[string][]string{
		"let a worker refuse to start, and run: yekbar recover --nothing-restored": {"old"},
		"start a worker: it knows how the IDs are made":                            nil,
	} {
		t.Run(advice, func(t *testing.T) {
			each(t, onSQLite, func(s *site) {
				st := s.migrate()
				if before != nil {
					s.sell(st, before...)
				}
				s.order("skipped")
				skipped := must.Get(s.broker.Source("orders").Receive(s.Context(), 1))
				must.Succeed(s, skipped[0].Ack(s.Context()))
				if f := s.restoreFinding(st); !strings.Contains(f.Mend, advice) {
					s.Fatalf("doctor says %+v", f)
				}

				s.wantError(s.refusal(), "yekbar recover --nothing-restored")
				plan := must.Get(recovering.PlanNothingRestored(s.Context(), must.Get(operate.New(st))))
				must.Get(plan.Apply(s.Context(), yekbar.Actor{Name: "ada", Reason: "skipped by hand"}))

				s.sell(st, append(before, "new")...)
				if f := s.restoreFinding(st); f.Level != doctor.OK {
					s.Errorf("afterwards doctor says %+v", f)
				}
			})
		})
	}
}
