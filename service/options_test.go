package service_test

import (
	"context"
	"reflect"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/worker"
)

func callNobody(context.Context, *effect.Call) ([]byte, error) { return nil, nil }

func TestConfigurationsAreOptional(t *testing.T) {
	l := newLab(t, service.Config{})
	own, err := yekbar.NewConsumer("own", l.store, nothing, yekbar.Config{})
	l.ok(err)

	app := service.New(l.store)
	app.Consume("inventory", nil, nothing)
	app.Worker(nil, own)
	if app.Effect("mail", callNobody, nil) == nil || app.Outbox(nil) == nil || app.OutboxWithoutRelay() == nil {
		t.Error("a part without a configuration was not made")
	}
	l.ok(app.Err())
}

func TestConfigurationsMayComeInAnyOrder(t *testing.T) {
	l := newLab(t, service.Config{})
	l.Effect("first", callNobody, nil, worker.Config{Concurrency: 3}, effect.Config{})
	l.Effect("last", callNobody, nil, effect.Config{}, worker.Config{Concurrency: 3})
	l.ok(l.Err())

	for i, w := range l.Workers() {
		if got := w.Config().Concurrency; got != 3 {
			t.Errorf("worker %d has Concurrency %d, want 3", i, got)
		}
	}
}

func TestAConfigurationThatWouldBeIgnoredIsRefused(t *testing.T) {
	type embedding struct{ yekbar.Config }
	for want, add := range map[string]func(lab){
		`consumer "a" has more than one yekbar.Config`: func(l lab) { l.Consume("a", nil, nothing, yekbar.Config{}, yekbar.Config{}) },
		`consumer "a" can't use a *worker.Config`:      func(l lab) { l.Consume("a", nil, nothing, &worker.Config{}) },
		`consumer "a" can't use a <nil>`:               func(l lab) { l.Consume("a", nil, nothing, nil) },
		`can't use a service_test.embedding`:           func(l lab) { l.Consume("a", nil, nothing, embedding{}) },
		`effect "a" has more than one worker.Config`:   func(l lab) { l.Effect("a", callNobody, nil, worker.Config{}, worker.Config{}) },
		`the outbox can't use a *outbox.RelayConfig`:   func(l lab) { l.Outbox(nil, &outbox.RelayConfig{}) },
		`the outbox has more than one outbox.Config`:   func(l lab) { l.OutboxWithoutRelay(outbox.Config{}, outbox.Config{}) },
		`the service has more than one service.Config`: func(l lab) { l.Check(service.New(l.store, service.Config{}, service.Config{}).Err()) },
		`consumer "a" has more than one worker.Config`: func(l lab) {
			l.Worker(nil, l.Consume("a", nil, nothing), worker.Config{}, worker.Config{})
		},
	} {
		l := newLab(t, service.Config{})
		add(l)
		if err := l.Err(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with: %s", err, want)
		}
	}
}

func TestTheCompilerRefusesAConfigurationOfAnotherPart(t *testing.T) {
	configs := []any{yekbar.Config{}, worker.Config{}, effect.Config{}, outbox.Config{}, outbox.RelayConfig{}, service.Config{}}
	for option, want := range map[reflect.Type]string{
		reflect.TypeFor[service.ConsumeOption](): "yekbar.Config worker.Config",
		reflect.TypeFor[service.EffectOption]():  "worker.Config effect.Config",
		reflect.TypeFor[service.OutboxOption]():  "outbox.Config outbox.RelayConfig",
	} {
		var accepted []string
		for _, c := range configs {
			if config := reflect.TypeOf(c); config.Implements(option) {
				accepted = append(accepted, config.String())
			}
		}
		if got := strings.Join(accepted, " "); got != want {
			t.Errorf("%v accepts %s, want %s", option, got, want)
		}
	}
}
