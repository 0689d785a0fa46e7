package timers

import (
	"errors"
	"fmt"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/parts/planned"
	"github.com/yekbar-go/yekbar/internal/parts/progress"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// Consumers has the workers of the process's consumers, by their names. It must not change while
// a timer is in use.
type Consumers map[string][]progress.Worker

// A Timer is a kind of timer, with one timer for each key. It is safe for concurrent use.
type Timer[Tx any] struct {
	store     yekbar.Store[Tx]
	consumers Consumers
	consumer  *yekbar.Consumer[Tx] // fires the timers
	gate      *gate
}

// New returns a Timer whose firings call h.
func New[Tx any](name string, store yekbar.Store[Tx], h yekbar.Handler[Tx], c yekbar.Config, consumers Consumers) (*Timer[Tx], error) {
	problems := []error{validate(c)}
	if h == nil {
		problems = append(problems, errors.New("the handler is nil"))
	}

	consumer, err := yekbar.NewConsumer(name, store, firing(h), c)
	if err := errors.Join(append(problems, err)...); err != nil {
		return nil, err
	}

	backend, _ := storage.Of(store) // the consumer has found it too
	return &Timer[Tx]{store: store, consumers: consumers, consumer: consumer, gate: newGate(backend, consumers)}, nil
}

// validate refuses the settings that would identify, order or skip timers.
func validate(c yekbar.Config) error {
	var problems []error
	refuse := func(field string, isSet bool) {
		if isSet {
			problems = append(problems, fmt.Errorf("yekbar.Config.%s is for the messages of a broker, and a timer is known by its key: remove it", field))
		}
	}

	refuse("ID", c.ID != nil)
	refuse("Scope", c.Scope != nil)
	refuse("OrderingKey", c.OrderingKey != nil)
	refuse("Entity", c.Entity != nil)
	refuse("Ignore", c.Ignore != nil)
	return errors.Join(problems...)
}

// Source returns the source for the timer's worker. A Timer can have only one worker.
func (t *Timer[Tx]) Source() *planned.TimerSource { return &planned.TimerSource{Admit: t.gate.admit} }
