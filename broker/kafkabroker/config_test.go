package kafkabroker

import (
	"strings"
	"testing"
	"time"
)

func TestValidate(t *testing.T) {
	t.Parallel()
	ok := SourceConfig{Brokers: []string{"b:9092"}, Topics: []string{"orders"}, Group: "inventory"}
	if err := ok.Validate(); err != nil {
		t.Fatal(err)
	}
	bad := SourceConfig{Start: "soonest", Protocol: "share", Session: -1, Drain: time.Minute, Rebalance: time.Second, MaxAhead: -1, FetchBytes: -1}
	err := bad.Validate()
	for _, field := range []string{"Brokers", "Topics", "Group", "Start", "Protocol", "Session", "Drain", "MaxAhead", "FetchBytes"} {
		if err == nil || !strings.Contains(err.Error(), "SourceConfig."+field+" ") {
			t.Errorf("%s: not in %v", field, err)
		}
	}
	serr := ShareConfig{Start: Refuse, Lock: -1, Deliveries: 1, FetchBytes: -1}.Validate()
	for _, field := range []string{"Brokers", "Topics", "Group", "Start", "Lock", "Deliveries", "FetchBytes"} {
		if serr == nil || !strings.Contains(serr.Error(), "ShareConfig."+field+" ") {
			t.Errorf("%s: not in %v", field, serr)
		}
	}
	perr := PublisherConfig{Timeout: time.Millisecond, Compression: "zip", Partitioner: "md5"}.Validate()
	for _, field := range []string{"Brokers", "Timeout", "Compression", "Partitioner"} {
		if perr == nil || !strings.Contains(perr.Error(), "PublisherConfig."+field+" ") {
			t.Errorf("%s: not in %v", field, perr)
		}
	}
}

func validConfig() SourceConfig {
	return SourceConfig{Brokers: []string{"b:9092"}, Topics: []string{"orders"}, Group: "inventory"}.withDefaults()
}
