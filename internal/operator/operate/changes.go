package operate

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/text/words"
)

// A Chosen message is one that a plan changes: a parked, dead or discarded one, or
// one of the outbox.
type Chosen struct {
	ID        string // the ID of its claim
	Position  int64  // only in the outbox
	Reason    string // why it is held; not in the outbox
	LastError string
	Notes     []string // what the person should know about this change
	Warning   bool     // the notes name a danger
	Corrected bool     // its replay changes its payload

	version yekbar.Version // in which it was read
	undoID  string         // the ID by which it is restored
	held    heldPlace      // only of a parked or dead message
}

// A heldPlace says where and since when a message is held.
type heldPlace struct {
	position int64
	at       time.Time
	key      string // its ordering key
	ordered  bool
}

func (m *Chosen) warn(note string) {
	m.Notes = append(m.Notes, note)
	m.Warning = true
}

// A Skipped message was chosen, but not changed.
type Skipped struct {
	ID       string
	Position int64
	Why      *Error
}

// Changes is the result of a plan that changes messages.
type Changes struct {
	Change
	DryRun  bool
	All     bool     // the messages were chosen by a filter, not named
	Done    []Chosen // with DryRun: the messages that would be changed
	Skipped []Skipped
	// LeftOut counts the messages that All leaves out, by their reason.
	LeftOut map[string]int
	// DueFor is the consumer whose workers handle the changed messages at once, or nil.
	DueFor *Consumer
	// Undo takes the changed messages back; nil: nothing does.
	Undo *Command
	// Batch is the ID of a bulk replay that has at least one message, or "". See
	// Operator.Batch.
	Batch string
	// PlannedAt is the time of the store's clock when the plan was made.
	PlannedAt time.Time
}

// Err says how many messages were skipped. It returns nil if none was.
func (r *Changes) Err() error {
	switch {
	case len(r.Skipped) == 0:
		return nil
	case len(r.Done) == 0:
		return NotFound("nothing was changed")
	}
	return Partly("%d of %d messages were not changed", len(r.Skipped), len(r.Done)+len(r.Skipped))
}

// skip records m as skipped if err is an ErrNotFound. It returns any other error.
func (r *Changes) skip(m Chosen, err error) error {
	why := asNotFound(err)
	if why == nil {
		return err
	}
	r.Skipped = append(r.Skipped, Skipped{m.ID, m.Position, why})
	return nil
}

// A bulk describes a plan that changes messages one by one.
type bulk struct {
	Changes           // as far as they are known beforehand
	messages []Chosen // the oldest first
	question string   // begins Plan.Question; default: the action's verb
	// do changes a message. An ErrNotFound skips it.
	do func(ctx context.Context, m Chosen, by yekbar.Actor) error
	// doMany is tried before do, and returns the IDs that it has changed; may be nil.
	doMany func(ctx context.Context, part []Chosen, by yekbar.Actor) ([]string, error)
	// doAll changes all messages in place of do, and sorts them into r; may be nil.
	doAll func(ctx context.Context, r *Changes, by yekbar.Actor) error
	// refusals says, by ID, why do would skip messages. It changes nothing, and may be nil.
	refusals func(ctx context.Context, messages []Chosen) (map[string]error, error)
	// undo names the command that takes the messages back, such as "dead restore".
	undo string
	now  func(context.Context) (time.Time, error)
}

// verbs has a verb for each action whose name is none.
var verbs = map[string]string{
	audit.Due:           "retry",
	audit.OutboxRetry:   "retry",
	audit.OutboxDiscard: "discard",
	audit.OutboxRestore: "restore",
}

// of names the owner of the messages.
func (b *bulk) of() string {
	if b.Consumer == "" {
		return "the outbox"
	}
	return words.ShellQuote(b.Consumer)
}

func (o *Operator) planBulk(ctx context.Context, b *bulk) (_ *Plan[Changes], err error) {
	if b.PlannedAt, err = o.Now(ctx); err != nil {
		return nil, err
	}
	b.now = o.Now
	b.Skipped = slices.Clip(b.Skipped) // each result appends to a copy
	p := &Plan[Changes]{result: b.Changes, preview: b.preview, apply: b.apply}
	if b.All && len(b.messages) > 0 {
		p.Question = cmp.Or(b.question, verbs[b.Action], b.Action) + " " + words.Plural(len(b.messages), "message", "messages") + " of " + b.of()
	}
	return p, nil
}

func (b *bulk) preview(ctx context.Context, r *Changes) (err error) {
	r.DryRun = true
	var refusals map[string]error
	if b.refusals != nil {
		if refusals, err = b.refusals(ctx, b.messages); err != nil {
			return err
		}
	}
	return r.each(b.messages, func(m Chosen) error { return refusals[m.ID] })
}

func (b *bulk) apply(ctx context.Context, r *Changes, by yekbar.Actor) error {
	// The command for undoing needs this time. PlannedAt would not do, because other people may
	// have discarded messages since then.
	began, err := b.now(ctx)
	if err != nil {
		return err
	}

	if b.doAll != nil {
		err = b.doAll(ctx, r, by)
	} else {
		err = b.doEach(ctx, r, by)
	}

	// Some messages may be changed even after an error, so the result is completed in any case.
	replaysAll := r.All && r.Action == audit.Replay
	hasKey := func(m Chosen) bool { return m.held.key != "" }
	if replaysAll && slices.ContainsFunc(r.Done, hasKey) {
		r.Warn("some of them have an ordering key, and later messages of it may have been applied already; claims don't store the key")
	}
	if b.undo != "" && len(r.Done) > 0 {
		r.Undo = b.undoCommand(r, began)
	}
	return err
}

// undoCommand returns the command that takes the changed messages back.
func (b *bulk) undoCommand(r *Changes, began time.Time) *Command {
	undo := Run(b.undo, r.Consumer)
	if r.All {
		// With whole seconds it would also choose messages that were discarded just before.
		undo = undo.With("--all").Set("--since", began.UTC().Format(time.RFC3339Nano))
	} else {
		for _, m := range r.Done {
			undo.IDs = append(undo.IDs, cmp.Or(m.undoID, m.ID))
		}
	}

	undo = undo.WithReason()
	return &undo
}

func (b *bulk) doEach(ctx context.Context, r *Changes, by yekbar.Actor) (err error) {
	left := b.messages
	if b.doMany != nil {
		if left, err = b.inParts(r, func(part []Chosen) ([]string, error) { return b.doMany(ctx, part, by) }); err != nil {
			return err
		}
	}
	return r.each(left, func(m Chosen) error { return b.do(ctx, m, by) })
}

// each sorts the messages into done and skipped ones. It stops at the first failure.
func (r *Changes) each(messages []Chosen, do func(Chosen) error) error {
	for _, m := range messages {
		if err := do(m); err == nil {
			r.Done = append(r.Done, m)
		} else if err := r.skip(m, err); err != nil {
			return err
		}
	}
	return nil
}

// perTransaction is how many messages a store changes at once.
const perTransaction = 500

// inParts has do change the messages in parts, and adds those to r that it has changed. It
// returns the others, as far as it came.
func (b *bulk) inParts(r *Changes, do func(part []Chosen) (done []string, err error)) (left []Chosen, err error) {
	for part := range slices.Chunk(b.messages, perTransaction) {
		ids, err := do(part)
		done := setOf(ids)
		for _, m := range part {
			if done[m.ID] {
				r.Done = append(r.Done, m)
			} else {
				left = append(left, m)
			}
		}
		if err != nil {
			return left, err
		}
	}
	return left, nil
}

func versionsOf(messages []Chosen) map[string]yekbar.Version {
	versions := make(map[string]yekbar.Version, len(messages))
	for _, m := range messages {
		versions[m.ID] = m.version
	}
	return versions
}

// skipChanged records that somebody else was faster.
func (r *Changes) skipChanged(m Chosen) {
	r.Skipped = append(r.Skipped, Skipped{ID: m.ID, Why: NotFound("message %q of consumer %q was changed after it was chosen. To see what became of it: ", m.ID, r.Consumer).
		Then(Run("claims show", r.Consumer, m.ID))})
}

func setOf[T comparable](all []T) map[T]bool {
	set := make(map[T]bool, len(all))
	for _, v := range all {
		set[v] = true
	}
	return set
}
