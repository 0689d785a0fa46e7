package plain_test

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/internal/text/plain"
)

func TestLoggedDurationsAreRounded(t *testing.T) {
	for d, want := range map[time.Duration]string{
		12_345:          `"in":12000,"in_text":"12µs"`,
		516_614_340:     `"in":517000000,"in_text":"517ms"`,
		8_516_614_340:   `"in":8500000000,"in_text":"8.5s"`,
		123_456_789_012: `"in":123000000000,"in_text":"2m3s"`,
	} {
		var log strings.Builder
		plain.Logger(slog.New(slog.NewJSONHandler(&log, nil))).With("consumer", "c").Info("again", "in", d)
		if !strings.Contains(log.String(), want) {
			t.Errorf("%v is logged as %s", d, &log)
		}
	}
}
