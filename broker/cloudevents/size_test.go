package cloudevents_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/cloudevents"
	"github.com/yekbar-go/yekbar/internal/probe/testrun"
)

func TestAnEventIsReadWithLittleMemory(t *testing.T) {
	members := func(value string) string {
		var b strings.Builder
		for i := 0; b.Len() < 1<<20; i++ {
			fmt.Fprintf(&b, `"x%x":%s,`, i, value)
		}
		return b.String()
	}
	for name, test := range map[string]struct {
		members string
		factor  uint64
	}{
		"data":            {`"data":[` + strings.Repeat("0,", 1<<19) + `0],`, 2},
		"null attributes": {members("null"), 2},
		"attributes":      {members("0"), 20}, // each becomes a header
	} {
		m := &yekbar.Message{Payload: []byte("{" + test.members + `"specversion":"1.0","id":"m-1"}`)}
		m.Header.Add("content-type", cloudevents.ContentType)
		var err error
		used := testrun.Allocated(func() { _, err = cloudevents.HTTP.ReadMessage(m) })
		if n := used >> 20; err != nil || m.ID != "m-1" || n > test.factor {
			t.Errorf("%s: an event of 1 MiB took %d MiB: %v", name, n, err)
		}
	}
}
