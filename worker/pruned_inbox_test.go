package worker_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/storage/settings"
	"github.com/yekbar-go/yekbar/worker"
)

// A secondSource reads a topic whose messages another subscription has acknowledged.
type secondSource struct {
	broker.Source
	acknowledged []*yekbar.Message
	withdrawn    bool
}

func (*secondSource) Unwrap() any { return nil }

func (s *secondSource) AcknowledgedByOthers(context.Context, int) (map[string][]*yekbar.Message, error) {
	return map[string][]*yekbar.Message{"old": s.acknowledged}, nil
}

func (s *secondSource) Withdraw(context.Context) error {
	s.withdrawn = true
	return nil
}

func TestAPrunedInbox(t *testing.T) {
	for name, c := range map[string]struct {
		claims                     string // + for a message with a claim
		confirmed, refused, warned bool
	}{
		"pruned":                    {claims: "--+++", refused: true},
		"a person has confirmed it": {claims: "--+++", confirmed: true},
		"complete":                  {claims: "+++++"},
		"of another stream":         {claims: "-----"},
		"without ignored messages":  {claims: "-+-++"},
		"another service is ahead":  {claims: "+++--"},
		"both pruned and selective": {claims: strings.Repeat("-", 20) + "+-+", warned: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			b, store := newBroker(t), memtest.New()
			source := &secondSource{Source: b.Source(topic)}
			consumer := must.Get(yekbar.NewConsumer("inventory", store, applyAll, yekbar.Config{}))
			for i, claim := range c.claims {
				m := &yekbar.Message{ID: fmt.Sprint("m", i)}
				publish(t, b, m)
				source.acknowledged = append(source.acknowledged, m)
				if claim == '+' {
					must.Get(consumer.Process(t.Context(), m))
				}
			}
			must.Succeed(t, store.ChangeSettings(t.Context(), "inventory", func(s *settings.Settings, now time.Time) {
				s.Import.WithoutSource = true
				if c.confirmed {
					s.Confirm(now)
				}
			}))
			w, stop := startWorker(t, source, consumer, worker.Config{})
			runFor(time.Second)
			warnings, err := fmt.Sprint(w.Warnings()), fmt.Sprint(stop())
			const cure = "start_after=old"
			if strings.Contains(err, cure) != c.refused || strings.Contains(warnings, cure) != c.warned {
				t.Errorf("%s: the error is %s, and the warnings are %s", name, err, warnings)
			}
			if (w.Stats().Received == 0) != c.refused || source.withdrawn != c.refused {
				t.Errorf("%s: %d received, withdrawn: %t", name, w.Stats().Received, source.withdrawn)
			}
		})
	}
}
