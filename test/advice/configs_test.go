package advice

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/push"
	"github.com/yekbar-go/yekbar/webhook"
	"github.com/yekbar-go/yekbar/worker"
)

type validator interface{ Validate() error }

type effectConfig effect.Config

func (c effectConfig) Validate() error {
	_, err := effect.New("charge", memtest.New(), new(site).charge, nil, effect.Config(c))
	return err
}

// These are refused before anything connects, so the corrected Config need only be accepted.
// Each package tests its negative numbers and unknown constants itself.
func TestAdviceAboutConfigs(t *testing.T) {
	const gateway = "the gateway checks senders"
	someDay := time.Unix(1, 0)
	ask := func(context.Context, *effect.Call) ([]byte, bool, error) { return nil, false, nil }

	for _, c := range []struct {
		says         string
		wrong, right validator
	}{
		{"or KeepForever", yekbar.Config{Retention: -time.Hour}, yekbar.Config{Retention: yekbar.KeepForever}},
		{"Tries: 1 means no retry", yekbar.Config{Retry: yekbar.Backoff{Tries: -1}}, yekbar.Config{Retry: yekbar.Backoff{Tries: 1}}},

		{"or worker.Adaptive", worker.Config{Batch: -5}, worker.Config{Batch: worker.Adaptive}},
		{"raise Prefetch", worker.Config{Prefetch: 4}, worker.Config{Prefetch: 16}},
		{"lower Concurrency", worker.Config{Prefetch: 4}, worker.Config{Prefetch: 4, Concurrency: 4}},
		{"lower Batch", worker.Config{Prefetch: 20, Batch: 50}, worker.Config{Prefetch: 20, Batch: 20}},
		{"move the number to Config.MaxAttempts", worker.Config{Backoff: yekbar.Backoff{Tries: 3}}, worker.Config{MaxAttempts: 3}},
		{"write down the reason", worker.Config{AllowShortRetention: " "}, worker.Config{AllowShortRetention: "nobody replays"}},

		{"from one a day", effectConfig{Rate: 1e-9}, effectConfig{Rate: 1.0 / (24 * 60 * 60)}},
		{"to a million", effectConfig{Rate: 1e9}, effectConfig{Rate: 1e6}},
		{"or Forever", effectConfig{Repeat: -1}, effectConfig{Repeat: effect.Forever}},
		{"not longer than Config.Timeout", effectConfig{Repeat: time.Second}, effectConfig{Repeat: time.Hour}},
		{"remove Ask", effectConfig{Repeat: effect.Forever, Ask: ask}, effectConfig{Repeat: effect.Forever}},
		{"remove Repeat", effectConfig{Repeat: effect.Forever, Ask: ask}, effectConfig{Ask: ask}},
		{"remove them", effectConfig{Consumer: yekbar.Config{Type: yekbar.FromJSON("kind")}}, effectConfig{}},
		{"in the consumer that plans", effectConfig{Consumer: yekbar.Config{Entity: yekbar.EntityFromJSON("a", "b")}}, yekbar.Config{Entity: yekbar.EntityFromJSON("a", "b")}},

		{"use 1 s or more", outbox.RelayConfig{Lease: 30}, outbox.RelayConfig{Lease: time.Second}},
		{"move the number to RelayConfig.MaxAttempts", outbox.RelayConfig{Backoff: yekbar.Backoff{Tries: 3}}, outbox.RelayConfig{MaxAttempts: 3}},
		{"more than PollMax", outbox.RelayConfig{PollMin: time.Minute, PollMax: time.Second}, outbox.RelayConfig{PollMin: time.Second, PollMax: time.Minute}},

		{"name the queue", push.Config{}, push.Config{Subscription: "pubsub inventory"}},
		{"remove QueueWait", push.Config{Subscription: "q", MaxAttempts: 5, QueueWait: time.Second}, push.Config{Subscription: "q", MaxAttempts: 5}},

		{"name what the requests are about", webhook.Config{Unsigned: gateway}, webhook.Config{Unsigned: gateway, Topic: "returns"}},
		{"unsigned requests have no scheme", webhook.Config{Unsigned: gateway, Topic: "t", Scheme: webhook.SchemeStripe}, webhook.Config{Unsigned: gateway, Topic: "t"}},
		{
			"set both",
			webhook.Config{Unsigned: gateway, Topic: "t", Format: webhook.CloudEvents, VerbatimFrom: someDay},
			webhook.Config{Unsigned: gateway, Topic: "t", Format: webhook.CloudEvents, VerbatimFrom: someDay, Verbatim: true},
		},
	} {
		if err := c.wrong.Validate(); err == nil || !strings.Contains(err.Error(), c.says) {
			t.Errorf("the error is %v, want %q", err, c.says)
		}
		if err := c.right.Validate(); err != nil {
			t.Errorf("after %q: %v", c.says, err)
		}
	}
}
