// Package losses remembers the messages that brokers have lost, until a person confirms that.
//
// Each loss and each confirmation is an entry of the audit log. Entries are only added. So workers
// need no lock, and those of earlier releases can't overwrite a loss.
package losses

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// MostOpen is how many open losses of one partition are stored. A consumer that stays behind
// its broker's limit loses messages all the time.
const MostOpen = 10

// All entries have this message ID, so that one look at an index finds them.
const subject = "loss"

// A Record is a stored loss.
type Record struct {
	Consumer string `json:"consumer"` // its name at that time
	broker.Loss
	// More says that later losses of the partition are not stored while this one is open.
	More bool `json:"more,omitempty"`
	// Handled says that the consumer has had these messages, and a rewind has asked for them again.
	// The record keeps a worker from reporting them as lost.
	Handled bool `json:"handled,omitempty"`

	ID        int64     `json:"-"`
	At        time.Time `json:"-"`
	Confirmed bool      `json:"-"`
}

// Open reports whether the loss waits for a person.
func (r Record) Open() bool { return !r.Confirmed && !r.Uncertain && !r.Handled }

// A confirmation ends losses by their IDs, so it ends none that is found at the same moment.
type confirmation struct {
	Consumer string  `json:"consumer"`
	Entries  []int64 `json:"entries"`
}

// Records are in the order in which they were stored.
type Records []Record

// Open returns the open losses of these consumers, or of all if none is named.
func (all Records) Open(consumers ...string) (open Records) {
	for _, r := range all {
		if r.Open() && (len(consumers) == 0 || slices.Contains(consumers, r.Consumer)) {
			open = append(open, r)
		}
	}
	return open
}

// Read returns the losses of all consumers, also the confirmed ones.
func Read(ctx context.Context, store storage.Backend) (Records, error) {
	var stored Records
	var confirmed []int64
	for e, err := range store.Audit(ctx, yekbar.AuditFilter{Consumer: audit.Everyone, MessageID: subject}) {
		if err != nil {
			return nil, err
		}
		switch e.Action {
		case audit.Loss:
			r := Record{ID: e.ID, At: e.At}
			err = json.Unmarshal(e.Detail, &r)
			stored = append(stored, r)
		case audit.ConfirmLoss:
			var c confirmation
			err = json.Unmarshal(e.Detail, &c)
			confirmed = append(confirmed, c.Entries...)
		}
		if err != nil {
			return nil, fmt.Errorf("entry %d of the audit log, which is about lost messages, is damaged: %w", e.ID, err)
		}
	}

	// Two workers may have stored the same loss at the same moment.
	var all Records
	for _, r := range slices.Backward(stored) {
		r.Confirmed = slices.Contains(confirmed, r.ID)
		if !all.Cover(r) {
			all = append(all, r)
		}
	}
	return all, nil
}

// Add stores the losses that are new. It returns all records, the new ones without ID and time.
func Add(ctx context.Context, store storage.Backend, found Records) (Records, error) {
	all, err := Read(ctx, store)
	if err != nil {
		return nil, err
	}

	for _, r := range found {
		open := len(slices.DeleteFunc(all.Open(r.Consumer), func(other Record) bool { return other.Partition != r.Partition }))
		if all.Cover(r) || (r.Open() && open >= MostOpen) {
			continue
		}
		r.More = r.Open() && open == MostOpen-1
		if err := write(ctx, store, audit.Loss, r, yekbar.Actor{Name: "yekbar", Reason: r.String()}); err != nil {
			return nil, err
		}
		all = append(all, r)
	}
	return all, nil
}

// Confirm ends losses of a consumer, which Read has returned.
func Confirm(ctx context.Context, store storage.Backend, consumer string, ended Records, by yekbar.Actor) error {
	c := confirmation{Consumer: consumer}
	for _, r := range ended {
		c.Entries = append(c.Entries, r.ID)
	}

	// The first entry is for people who list the audit log of this consumer.
	if err := store.Record(ctx, yekbar.AuditEntry{Action: audit.ConfirmLoss, Consumer: consumer, By: by}); err != nil {
		return err
	}
	return write(ctx, store, audit.ConfirmLoss, c, by)
}

func write(ctx context.Context, store storage.Backend, action string, detail any, by yekbar.Actor) error {
	text, err := json.Marshal(detail)
	if err != nil {
		return err
	}
	return store.Record(ctx, yekbar.AuditEntry{Action: action, Consumer: audit.Everyone, MessageID: subject, By: by, Detail: text})
}
