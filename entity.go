package yekbar

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/yekbar-go/yekbar/internal/run/messageids"
)

// An Entity is the thing whose state a message carries, such as a customer, with the
// version of that state. See Config.Entity.
//
// The handler's transaction locks the entity's row, so only a committed handler raises the
// version. That holds in batches and across processes. The row is never pruned. An entity is
// guarded from its first message after the last worker without Config.Entity has stopped.
//
// An outdated message has an applied claim, and the rates of yekbar status and the console
// count it as a duplicate. The worker logs both versions, and counts it in Stats.Outdated.
// If it was parked or replayed, the audit log also gets the entry "outdated".
type Entity struct {
	// Name is UTF-8, and is compared byte for byte. Config.Scope doesn't apply to it: add the
	// tenant or the kind if these have the same numbers. A name of more than 255 bytes is stored
	// as its beginning and a hash.
	Name string
	// Version is 0 or more. A newer state has a higher one.
	Version int64
	// IsTime says that Version is in nanoseconds since 1970; see [EntityAt]. The versions
	// of one entity are all times or all numbers. A message of the other kind is dead.
	IsTime bool
}

// An EntityFunc finds the entity of a message. If it returns an error other than
// [ErrNoEntity], the message fails with a permanent error, unless [RetryAfter] marks it.
type EntityFunc func(*Message) (Entity, error)

// ErrNoEntity is for an EntityFunc. It says that this message needs no version, so its
// handler always runs.
var ErrNoEntity = errors.New("yekbar: the message has no entity")

// Tied is for a handler. It reports whether another message with the same entity and version
// as m was applied before. Either of them may be the newer one, for example if versions are
// whole seconds. So compare m with your row, and return [ErrIgnored] if it is older. The
// entity is locked meanwhile.
//
// The consumer warns if a handler applies such a message without having called Tied.
func Tied(ctx context.Context, m *Message) bool {
	_, it := running(ctx, m)
	if it == nil || it.tiedWith == "" {
		return false
	}
	it.knowsTie.Store(true)
	return true
}

// EntityAt returns an entity whose version is a time from 1970 to 2261.
func EntityAt(name string, t time.Time) (Entity, error) {
	if year := t.UTC().Year(); year < 1970 || year > 2261 {
		return Entity{}, errors.New("the time is missing, or not in the years 1970 to 2261")
	}
	return Entity{Name: name, Version: t.UnixNano(), IsTime: true}, nil
}

// ParseEntity returns an entity whose version is a whole number or a time of RFC 3339,
// for example from a header.
func ParseEntity(name, version string) (Entity, error) {
	if n, err := strconv.ParseUint(version, 10, 63); err == nil {
		return Entity{Name: name, Version: int64(n)}, nil
	}

	t, err := time.Parse(time.RFC3339, version)
	if err != nil {
		// err is left out, because its text would quote the payload.
		return Entity{}, errors.New("the version is neither a whole number from 0 to 2^63-1, nor a time like 2006-01-02T15:04:05Z")
	}
	return EntityAt(name, t)
}

// VersionText returns the version in the form that ParseEntity reads.
func (e Entity) VersionText() string {
	if e.IsTime {
		return time.Unix(0, e.Version).UTC().Format(time.RFC3339Nano)
	}
	return strconv.FormatInt(e.Version, 10)
}

// EntityFromJSON reads the entity's name and version from two fields of a JSON payload.
// The paths are those of [FromJSON], such as "customer.id". The version is read by [ParseEntity].
//
// A message that has a type and lacks these fields still reaches the handler, which may ignore it
// with [ErrIgnored]. Otherwise the handler's change is rolled back, and the message is dead.
func EntityFromJSON(nameField, versionField string) EntityFunc {
	return func(m *Message) (Entity, error) {
		values, err := jsonValues(m, nameField, versionField)
		if err != nil {
			return Entity{}, err
		}
		return ParseEntity(values[0], values[1])
	}
}

// read returns the entity of m. It has no name if the message needs no version.
func (f EntityFunc) read(m *Message) (Entity, error) {
	e, err := f(m)
	if err == nil && mayBeMerged(e.Name, m.Payload) {
		err = fmt.Errorf("the entity's name %w", errGarbled)
	}
	if err == nil {
		e.Name = messageids.EntityKey(e.Name)
		err = e.validate()
	}

	switch {
	case err == nil:
		return e, nil
	case errors.Is(err, ErrNoEntity):
		return Entity{}, nil
	case asksForRetry(err):
		return Entity{}, fmt.Errorf("yekbar: Config.Entity has failed: %w", err)
	}
	return Entity{}, unreadable(fmt.Errorf("yekbar: the message has no readable entity and version: %w; correct the message or Config.Entity, and replay it", err))
}

func (e Entity) validate() error {
	if problem := nameProblem(e.Name); problem != "" {
		return errors.New("the entity's name " + problem)
	}
	if e.Version < 0 {
		return errors.New("the version is negative")
	}
	return nil
}

// A StoredEntity is the highest version of an entity, as the database has it.
type StoredEntity struct {
	Entity
	MessageID string    // the message that raised the version; "" after a reset
	At        time.Time // when, by the database's clock; the store sets it
}
