package coretest

import (
	"cmp"
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/store/memstore"
)

func TestSeveralOriginsBehindOneTopic(t *testing.T) {
	const uuid = "6f1c2a52-9d0e-4b7a-8c33-5e2f4d6a7b8"
	type sent struct{ origin, topic, source, id string }
	a17, b17 := sent{"a", "q", "", "17"}, sent{"b |", "q", "", "17"}
	byTopic := yekbar.Config{Scope: yekbar.ScopeTopic}
	byTenant := yekbar.Config{Scope: func(*yekbar.Message) string { return "eu" }}
	for name, c := range map[string]struct {
		config            yekbar.Config
		first, second     sent
		applied, warnings int
	}{
		"ScopeTopic":              {byTopic, a17, b17, 1, 1},
		"no scope":                {yekbar.Config{}, a17, b17, 1, 1},
		"an own scope":            {byTenant, a17, b17, 1, 1},
		"before IDs collide":      {byTopic, a17, sent{"b", "q", "", "order-18"}, 2, 1},
		"empty routing keys":      {byTopic, sent{"a/", "", "", "17"}, sent{"b/", "", "", "17"}, 1, 1},
		"an undeclared binding":   {yekbar.Config{}, a17, sent{"b", "r", "", "17"}, 1, 1},
		"one UUID from both":      {byTopic, sent{"a", "q", "", uuid + "0"}, sent{"b", "q", "", uuid + "0"}, 1, 1},
		"ScopeOrigin":             {yekbar.Config{Scope: yekbar.ScopeOrigin}, a17, b17, 2, 0},
		"ScopeOrigin without any": {yekbar.Config{Scope: yekbar.ScopeOrigin}, sent{"", "q", "", "17"}, sent{"", "r", "", "17"}, 2, 0},
		"ScopeGlobal":             {yekbar.Config{Scope: yekbar.ScopeGlobal}, a17, b17, 1, 0},
		"IgnoreOrigins":           {yekbar.Config{IgnoreOrigins: true}, a17, b17, 1, 0},
		"one origin":              {byTopic, a17, a17, 1, 0},
		"raw and wrapped":         {byTopic, a17, sent{"", "q", "", "17"}, 1, 0},
		"an origin per topic":     {byTenant, a17, sent{"b", "r", "", "18"}, 2, 0},
		"a source per origin":     {byTopic, sent{"a", "q", "/a", "17"}, sent{"b", "q", "/b", "17"}, 2, 0},
		"UUIDs":                   {byTopic, sent{"a", "q", "", uuid + "0"}, sent{"b", "q", "", uuid + "1"}, 2, 0},
		"ULIDs":                   {byTopic, sent{"a", "q", "", "01JGHKZTRWXYVBNMQPSDFGHJKA"}, sent{"b", "q", "", "01JGHKZTRWXYVBNMQPSDFGHJKB"}, 2, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			var log strings.Builder
			c.config.Logger = slog.New(slog.NewTextHandler(&log, nil))
			applied := 0
			consumer, err := yekbar.NewConsumer("ledger", memstore.New(), func(context.Context, *memstore.Tx, *yekbar.Message) error {
				applied++
				return nil
			}, c.config)
			process := func(s sent) {
				m := &yekbar.Message{Topic: s.topic, Source: s.source, ID: s.id}
				m.Header.Set(yekbar.OriginHeader, s.origin)
				if _, failure := consumer.Process(t.Context(), m); cmp.Or(err, failure) != nil {
					t.Fatal(name, err, failure)
				}
			}
			for range 2 {
				process(c.first)
				process(c.second)
			}
			if applied != c.applied || len(consumer.Warnings()) != c.warnings || strings.Count(log.String(), "ScopeOrigin") != c.warnings {
				t.Errorf("%s: %d applied with the warnings %q, want %d with %d; the log:\n%s", name, applied, consumer.Warnings(), c.applied, c.warnings, &log)
			}
			<-time.After(25 * time.Hour)
			process(c.second)
			if got := consumer.Warnings(); got != nil {
				t.Errorf("%s: a day after the first origin has stopped, the warnings are %q", name, got)
			}
		})
	}
}
