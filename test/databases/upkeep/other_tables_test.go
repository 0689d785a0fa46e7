package upkeep_test

import (
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/schema"
)

// moveTables gives the shop's store another Schema or Prefix, whose tables are empty.
func moveTables(s *site) {
	s.names = schema.Names{Schema: "moved", Prefix: "moved_"}
	s.migrate()
}

func TestOtherTablesAreRefused(t *testing.T) {
	each(t, everywhere, func(s *site) {
		s.sell(s.migrate(), "old")
		moveTables(s)

		setting := `Prefix "yekbar_"`
		if s.dialect == schema.PostgreSQL {
			setting = `Schema "yekbar"`
		}
		s.order("old", "new")
		s.wantError(s.refusal(), "has claims in the tables of "+setting)
		s.wantError(s.refusal(), "yekbar consumers confirm orders --identity --reason TEXT")

		s.names = schema.Names{}
		s.sell(s.open())
		s.wantTimes(1, "old", "new")

		// One command lets the shop begin again in the new tables.
		moveTables(s)
		plan := must.Get(must.Get(operate.New(s.open())).PlanConfirmIdentity(s.Context(), "orders", nil))
		must.Get(plan.Apply(s.Context(), yekbar.Actor{Name: "ada", Reason: "a new beginning"}))
		s.sell(s.open(), "third")
		s.sell(s.open(), "fourth")
	})
}

func TestATenantWithItsOwnTablesAndBrokerNeedsNoStep(t *testing.T) {
	each(t, everywhere, func(s *site) {
		s.sell(s.migrate(), "first tenant")

		moveTables(s)
		s.broker = membroker.New(membroker.Config{})
		s.sell(s.open(), "second tenant")
	})
}
