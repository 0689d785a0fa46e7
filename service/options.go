package service

import (
	"errors"
	"fmt"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/worker"
)

// A ConsumeOption is a [yekbar.Config] or a [worker.Config].
type ConsumeOption interface{ ConsumeOption() }

// An EffectOption is an effect.Config or a [worker.Config].
type EffectOption interface{ EffectOption() }

// An OutboxOption is an outbox.Config or an outbox.RelayConfig.
type OutboxOption interface{ OutboxOption() }

// consumeConfigs returns the configurations among the options of a consumer. part names that
// consumer in errors.
func (s *Service[Tx]) consumeConfigs(part string, options []ConsumeOption) (yekbar.Config, worker.Config) {
	c, w, err := twoConfigs[yekbar.Config, worker.Config](part, options)
	s.Check(err)
	return c, w
}

// oneConfig returns the only configuration of a call, or the zero value if the call has none.
func oneConfig[C any](part string, configs []C) (c C, err error) {
	if len(configs) > 0 {
		c = configs[0]
	}
	if len(configs) > 1 {
		err = fmt.Errorf("yekbar/service: %s has more than one %T: put all its settings into one", part, c)
	}
	return c, err
}

// twoConfigs is oneConfig for a call that takes two kinds of configuration, in any order.
func twoConfigs[A, B, Option any](part string, options []Option) (a A, b B, err error) {
	var as []A
	var bs []B
	var errs []error
	for _, option := range options {
		switch option := any(option).(type) {
		case A:
			as = append(as, option)
		case B:
			bs = append(bs, option)
		default:
			// The compiler also accepts nil, a pointer, and a struct that embeds a configuration.
			errs = append(errs, fmt.Errorf("yekbar/service: %s can't use a %T: pass %T or %T itself, as a value", part, option, a, b))
		}
	}

	a, errA := oneConfig(part, as)
	b, errB := oneConfig(part, bs)
	return a, b, errors.Join(append(errs, errA, errB)...)
}
