package kafkabroker

import "testing"

func TestOnlyReplicatedTopicsHaveRisksOfReplication(t *testing.T) {
	for _, c := range []struct {
		replicas        int
		inSync, unclean string
		want            int
	}{{1, "1", "true", 0}, {3, "2", "false", 0}, {3, "1", "false", 1}, {3, "2", "true", 1}} {
		got := replicaRisks("orders", c.replicas, map[string]string{"min.insync.replicas": c.inSync, "unclean.leader.election.enable": c.unclean})
		if len(got) != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
