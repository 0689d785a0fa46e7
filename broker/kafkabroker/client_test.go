package kafkabroker

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestRetryPauses(t *testing.T) {
	t.Parallel()
	own := kgo.RetryBackoffFn(func(int) time.Duration { return time.Minute })
	for want, options := range map[time.Duration][]kgo.Opt{time.Second: nil, time.Minute: {own}} {
		client, err := connect([]string{"127.0.0.1:1"}, options) // it is not used, so it doesn't connect
		if err != nil {
			t.Fatal(err)
		}
		pause := client.OptValue(kgo.RetryBackoffFn).(func(int) time.Duration)(100)
		client.Close()
		if pause > want || pause < want/2 {
			t.Errorf("the pause after many failures is %v, want about %v", pause, want)
		}
	}
}
