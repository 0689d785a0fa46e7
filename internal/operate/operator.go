package operate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/words"
)

// scanLimit bounds how many parked and dead messages are read to find out something
// about one of them.
const scanLimit = 5000

// An Operator runs an operator's commands against a store and prints their results.
type Operator struct {
	// Store has the optional interfaces that the commands need; see yekbar.Find.
	Store any
	// Out gets the result. Notes gets warnings and hints.
	Out, Notes io.Writer
	// Columns is the width of the terminal behind Out; 0: there is none. Raw is Out without escapes.
	Columns int
	Raw     io.Writer
	// JSON prints the result as one JSON object on one line.
	JSON bool
	// Flags are appended to the commands that are printed, so that they reach
	// the same tables.
	Flags string
	// Now returns the time of the database's clock.
	Now func(context.Context) (time.Time, error)
	// CountApplied counts the claims of messages that a consumer applied before a
	// time.
	CountApplied func(ctx context.Context, consumer string, before time.Time) (int64, error)
	// FormerNames returns the names that a consumer had before; nil: none was renamed.
	FormerNames func(ctx context.Context, consumer string) ([]string, error)
}

// A UsageError says that the flags are wrong, or that a command refuses to do what
// they ask. Nothing was changed.
type UsageError struct{ Text string }

func (e *UsageError) Error() string { return e.Text }

// A NotFoundError says that a consumer, message or claim doesn't exist. Nothing was
// changed.
type NotFoundError struct{ Text string }

func (e *NotFoundError) Error() string { return e.Text }

func notFound(format string, args ...any) error {
	return &NotFoundError{fmt.Sprintf(format, args...)}
}

// A PartError says that a command did only a part of what it should do.
type PartError struct{ Text string }

func (e *PartError) Error() string { return e.Text }

// Known returns the status of a consumer. If there is none with this name, the
// error is a *NotFoundError that suggests a similar name.
func (o *Operator) Known(ctx context.Context, consumer string) (yekbar.ConsumerStatus, error) {
	s, err := o.store()
	if err != nil {
		return yekbar.ConsumerStatus{}, err
	}
	all, err := s.Consumers(ctx)
	if err != nil {
		return yekbar.ConsumerStatus{}, err
	}
	return named("consumer", consumer, all)
}

// named returns the consumer with this name. kind says what all of them are, for the
// error: "consumer" or "effect".
func named(kind, name string, all []yekbar.ConsumerStatus) (yekbar.ConsumerStatus, error) {
	names := make([]string, len(all))
	for i, c := range all {
		if c.Name == name {
			return c, nil
		}
		names[i] = c.Name
	}
	if len(names) == 0 {
		return yekbar.ConsumerStatus{}, notFound("no %s %q: these tables have no %[1]s yet (a worker registers its %[1]s when it starts); are --database, --schema and --prefix right?", kind, name)
	}
	if near := nearest(name, names); near != "" {
		return yekbar.ConsumerStatus{}, notFound("no %s %q; did you mean %q?", kind, name, near)
	}
	more := ""
	if len(names) > 5 {
		names, more = names[:5], ", …; see yekbar status"
	}
	return yekbar.ConsumerStatus{}, notFound("no %s %q; there are: %s%s", kind, name, words.Quoted(names), more)
}

// Record writes an entry to the audit log, for changes that the store doesn't
// record itself.
func (o *Operator) Record(ctx context.Context, e yekbar.AuditEntry) error {
	s, err := o.store()
	if err != nil {
		return err
	}
	return s.Record(ctx, e)
}

// find returns an optional interface of the store. lacks says what the store
// can't do without it.
func find[T any](o *Operator, lacks string) (T, error) {
	t, ok := yekbar.Find[T](o.Store)
	if !ok {
		return t, fmt.Errorf("%w: this store %s", yekbar.ErrUnsupported, lacks)
	}
	return t, nil
}

func (o *Operator) store() (yekbar.OperatorStore, error) {
	return find[yekbar.OperatorStore](o, "doesn't support operators")
}

// printJSON writes the result as JSON.
func (o *Operator) printJSON(v any) error {
	e := json.NewEncoder(o.Out)
	e.SetEscapeHTML(false)
	return e.Encode(v)
}

// say writes one or more lines of the result.
func (o *Operator) say(format string, args ...any) error {
	_, err := fmt.Fprintf(o.Out, format+"\n", args...)
	return err
}

// note writes a line beside the result.
func (o *Operator) note(format string, args ...any) error {
	_, err := fmt.Fprintf(o.Notes, format+"\n", args...)
	return err
}

func (o *Operator) warn(format string, args ...any) error {
	return o.note("warning: "+format, args...)
}

// changedJSON is the JSON result of a command that changes one thing.
type changedJSON struct {
	Action    string   `json:"action"`
	Consumer  string   `json:"consumer"`
	MessageID string   `json:"message_id,omitempty"`
	By        string   `json:"by"`
	Reason    string   `json:"reason"`
	Warnings  []string `json:"warnings,omitempty"`
}

// printChanged prints c, as JSON or as the given text.
func (o *Operator) printChanged(c changedJSON, by yekbar.Actor, format string, args ...any) error {
	c.By, c.Reason = by.Name, by.Reason
	if o.JSON {
		return o.printJSON(c)
	}
	var errs []error
	for _, w := range c.Warnings {
		errs = append(errs, o.warn("%s", w))
	}
	return errors.Join(append(errs, o.say(format, args...))...)
}

func sortedKeys[V any](m map[string]V) []string {
	keys := make([]string, 0, len(m))
	for k := range m {
		keys = append(keys, k)
	}
	slices.Sort(keys)
	return keys
}
