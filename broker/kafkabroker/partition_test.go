package kafkabroker

import (
	"runtime"
	"testing"
	"weak"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// TestOnlyAPrefixIsCommitted settles five messages in every possible order.
func TestOnlyAPrefixIsCommitted(t *testing.T) {
	t.Parallel()
	for _, order := range permutations(5) {
		p := newPartition(topicPartition{"orders", 0}, kadm.TopicID{})
		var es []*entry
		for i := range 5 {
			e, deliverable := p.add(&kgo.Record{Offset: int64(10 + 2*i)}) // the offsets have gaps
			if !deliverable {
				t.Fatal("a record is not deliverable")
			}
			es = append(es, e)
		}
		for _, i := range order {
			es[i].done = true
			want := int64(-1)
			for j := 0; j < 5 && es[j].done; j++ {
				want = es[j].record.Offset + 1
			}
			got := p.prefix()
			if got.Offset != want {
				t.Fatalf("%v, %d done: the prefix is %d, want %d", order, i, got, want)
			}
			if want >= 0 {
				p.noteCommitted(got)
			}
			if got := p.prefix(); got.Offset != want {
				t.Fatalf("%v, %d committed: the prefix is %d, want %d", order, i, got, want)
			}
		}
		if !p.nothingDeliveredAfter(19) || len(p.window) > 0 {
			t.Fatalf("%v: %d entries are left", order, len(p.window))
		}
	}
}

func permutations(n int) (all [][]int) {
	if n == 0 {
		return [][]int{nil}
	}
	for _, p := range permutations(n - 1) {
		for at := range n {
			q := append(append(append([]int(nil), p[:at]...), n-1), p[at:]...)
			all = append(all, q)
		}
	}
	return all
}

// Up to MaxAhead acknowledged messages wait for their commit behind an unsettled one.
func TestAcknowledgedRecordIsFreed(t *testing.T) {
	t.Parallel()
	p := newPartition(topicPartition{"orders", 0}, kadm.TopicID{})
	p.add(&kgo.Record{Offset: 1})
	e, _ := p.add(&kgo.Record{Offset: 2})
	record := weak.Make(e.record)
	if err := new(Source).deliver(p, e).Ack(t.Context()); err != nil {
		t.Fatal(err)
	}
	runtime.GC()
	if record.Value() != nil {
		t.Error("the partition keeps the record in memory")
	}
	runtime.KeepAlive(p)
}
