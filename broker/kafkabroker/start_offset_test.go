package kafkabroker

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestStartOffset(t *testing.T) {
	t.Parallel()
	at := topicPartition{"orders", 0}
	none := kgo.EpochOffset{Offset: -1}
	withoutEpoch := func(offset int64) kgo.EpochOffset { return kgo.EpochOffset{Epoch: -1, Offset: offset} }
	of := func(epoch int32, offset int64) kgo.EpochOffset { return kgo.EpochOffset{Epoch: epoch, Offset: offset} }
	// The partition has the offsets from 5 up to 20.
	for _, test := range []struct {
		name             string
		start            Start
		committed, valid kgo.EpochOffset
		want             kgo.EpochOffset
		loss             *Loss
	}{
		{"a new group", Earliest, none, none, withoutEpoch(5), nil},
		{"a new partition", Latest, none, none, withoutEpoch(5), nil}, // in a new group, commitLatest has committed the end
		{"a new group", Refuse, none, none, noOffset, nil},
		{"a valid offset", Earliest, of(3, 7), of(3, 7), of(3, 7), nil},
		{"a valid offset", Latest, of(3, 7), of(3, 7), of(3, 7), nil},
		{"a valid offset", Refuse, of(3, 7), of(3, 7), of(3, 7), nil},
		{"an offset of an earlier release, without an epoch", Earliest, withoutEpoch(20), withoutEpoch(20), withoutEpoch(20), nil},
		{"an offset that the replicas don't have yet", Earliest, of(3, 22), of(3, 22), of(3, 22), nil},
		{"removed messages", Earliest, of(3, 3), of(3, 3), withoutEpoch(5), &Loss{"orders", 0, 3, 5}},
		{"removed messages", Latest, withoutEpoch(3), withoutEpoch(3), withoutEpoch(5), &Loss{"orders", 0, 3, 5}},
		{"removed messages", Refuse, withoutEpoch(3), withoutEpoch(3), noOffset, &Loss{"orders", 0, 3, 5}},
		{"an offset after the end, without an epoch", Earliest, withoutEpoch(30), withoutEpoch(30), withoutEpoch(5), &Loss{"orders", 0, 30, 20}},
		{"truncated and written again", Earliest, of(3, 15), of(2, 12), of(2, 12), &Loss{"orders", 0, 15, 12}},
		{"truncated and written again", Refuse, of(3, 15), of(2, 12), noOffset, &Loss{"orders", 0, 15, 12}},
		{"truncated, and then removed", Earliest, of(3, 15), of(2, 2), withoutEpoch(5), &Loss{"orders", 0, 15, 5}},
		{"another log", Earliest, of(9, 15), withoutEpoch(0), withoutEpoch(5), &Loss{"orders", 0, 15, 5}},
	} {
		c := validConfig()
		c.Start = test.start
		g := groupOffsets{start: map[topicPartition]int64{at: 5}, end: map[topicPartition]int64{at: 20}}
		if test.committed != none {
			g.committed, g.valid = map[topicPartition]kgo.EpochOffset{at: test.committed}, map[topicPartition]kgo.EpochOffset{at: test.valid}
		}
		from, loss := (&Source{config: c}).startOffset(g, at)
		if from != test.want || (loss == nil) != (test.loss == nil) || loss != nil && *loss != *test.loss {
			t.Errorf("%s, %s, committed %v: starts at %v with the loss %v, want %v with %v", test.start, test.name, test.committed, from, loss, test.want, test.loss)
		}
	}
}

func TestCommitMetadata(t *testing.T) {
	t.Parallel()
	for _, m := range []commitMetadata{{}, {clean: true}, {startedAt: 7}, {clean: true, startedAt: 1 << 40}, {topic: "yJZ-x_0"}, {clean: true, startedAt: 7, topic: "yJZ-x_0"}} {
		if got := parseMetadata(m.String()); got != m {
			t.Errorf("%+v became %q and %+v", m, m.String(), got)
		}
	}
	for _, s := range []string{"", "consumer-1-0815", "yekbar open from", "yekbar clean from x", "else from 3"} {
		if got := parseMetadata(s); got != (commitMetadata{foreign: true}) {
			t.Errorf("%q became %+v", s, got)
		}
	}
}
