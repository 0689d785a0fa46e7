package kafkabroker

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// If the new records came first, the partition would restart without its unfinished messages.
func TestTheNewsOfACutComesBeforeTheRecordsAfterIt(t *testing.T) {
	t.Parallel()
	after := kgo.Fetch{Topics: []kgo.FetchTopic{{Partitions: []kgo.FetchPartition{{Records: []*kgo.Record{{Offset: 80}}}}}}}
	poll := append(kgo.Fetches{after}, kgo.NewErrFetch(&kgo.ErrDataLoss{ConsumedTo: 100, ResetTo: 80})...)

	got := cutsFirst(poll)

	if len(got) != 2 || got[:1].Err() == nil || got[1:].NumRecords() != 1 {
		t.Errorf("got %v, want the cut and then the record", got)
	}
}
