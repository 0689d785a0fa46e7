package sqsbroker

import (
	"strings"
	"testing"
)

func TestRisksFollowTheQueue(t *testing.T) {
	t.Parallel()
	s, client := newService(t, 0, nil)
	source, _ := receiveN(t, client, 0)
	for policy, want := range map[string]int{"": 0, `{"maxReceiveCount":3}`: 1} {
		s.mu.Lock()
		s.attributes = map[string]map[string]string{"orders": {"MessageRetentionPeriod": "1209600", "RedrivePolicy": policy}}
		s.mu.Unlock()

		risks, err := source.Risks(t.Context())
		if err != nil || len(risks) != want || want > 0 && !strings.Contains(risks[0].Text, "after 3 deliveries") {
			t.Errorf("with the policy %q, Risks returned %q, %v", policy, risks, err)
		}
	}
}
