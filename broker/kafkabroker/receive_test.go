package kafkabroker

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Six messages are delivered, and the second is done. Then the log is cut after the fourth.
func TestNoCommitPassesUnfinishedMessagesBeforeACut(t *testing.T) {
	t.Parallel()
	at := topicPartition{"orders", 0}
	p := newPartition(at, kadm.TopicID{})
	p.settledTo.Offset = 10
	s := &Source{assigned: map[topicPartition]*partition{at: p}}
	for offset := int64(10); offset < 16; offset++ {
		e, _ := p.add(&kgo.Record{Offset: offset})
		s.deliver(p, e)
		e.done = offset == 11
	}

	s.followTruncation(p, &kgo.ErrDataLoss{ConsumedTo: 16, ResetTo: 14})
	p = s.assigned[at]
	if to := p.prefix().Offset; to != 10 || p.next != 14 {
		t.Errorf("the partition commits %d and expects %d, want 10 and 14", to, p.next)
	}

	var again []int64
	due, _ := p.dueEntries(10, time.Now())
	for _, e := range due {
		again = append(again, e.record.Offset)
		e.done = true
	}
	if want := []int64{10, 12, 13}; !slices.Equal(again, want) || p.prefix().Offset != 14 {
		t.Errorf("the offsets %v come again, and lead to %d; want %v and 14", again, p.prefix().Offset, want)
	}
}
