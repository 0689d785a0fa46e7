package operate_test

import (
	"testing"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/probe/must"
)

func TestRewindPassesOverAFormerTopic(t *testing.T) {
	withTill(t, "after a restore", func(s *till) {
		s.lose()
		former := map[string]string{"refunds": "7"}
		must.Succeed(s, s.store.SavePositions(s.Context(), "orders", former))

		options := operate.RewindOptions{Broker: s.broker.Source("orders").(broker.Positioner)}
		s.says(s.ok(apply(s.operator().PlanRewind(s.Context(), "orders", options))), "orders")

		options.To = former
		if _, err := s.operator().PlanRewind(s.Context(), "orders", options); err == nil {
			s.Error("--to with an unknown partition is accepted")
		}
	})
}
