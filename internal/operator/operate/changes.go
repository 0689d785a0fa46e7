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
	place   place
}

// A place says where a message stands in its list, and when it has failed.
type place struct {
	position int64 // of its row, or of its entry in the audit log
	at       time.Time
	hasKey   bool // it is held, and has an ordering key
	ordered  bool // the later messages of that key wait for it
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
	DryRun bool
	All    bool // the messages were chosen by a filter, not named
	// Changed and NotChanged count the chosen messages. With DryRun, nothing was changed yet.
	Changed, NotChanged int
	// Done and Skipped list these messages. With All, they have only the first 5,000; but see
	// [Listing]. Skipped also lacks the messages that a large plan has not found again.
	Done    []Chosen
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

	mostListed int            // the limit of Done and Skipped; 0: none
	list       func(*Changes) // see Listing; may be nil
	hasKey     bool           // one of the changed messages has an ordering key
}

// Listing returns a plan whose results name all changed messages, however many they are. Before
// Done outgrows its limit, the plan calls list with the result so far, and then empties Done.
func Listing(p *Plan[Changes], list func(*Changes)) *Plan[Changes] {
	listing := *p
	listing.result.list = list
	return &listing
}

// Err says how many messages were skipped. It returns nil if none was.
func (r *Changes) Err() error {
	switch {
	case r.NotChanged == 0:
		return nil
	case r.Changed == 0:
		return NotFound("nothing was changed")
	}
	return Partly("%d of %d messages were not changed", r.NotChanged, r.Changed+r.NotChanged)
}

// add records m as changed.
func (r *Changes) add(m Chosen) {
	if r.list != nil && r.isFull(len(r.Done)) {
		r.list(r)
		r.Done = nil
	}
	if !r.isFull(len(r.Done)) {
		r.Done = append(r.Done, m)
	}
	r.Changed++
	r.hasKey = r.hasKey || m.place.hasKey
}

// addSkipped records m as not changed.
func (r *Changes) addSkipped(m Chosen, why *Error) {
	if !r.isFull(len(r.Skipped)) {
		r.Skipped = append(r.Skipped, Skipped{m.ID, m.Position, why})
	}
	r.NotChanged++
}

func (r *Changes) isFull(listed int) bool { return r.mostListed > 0 && listed >= r.mostListed }

// skip records m as skipped if err is an ErrNotFound. It returns any other error.
func (r *Changes) skip(m Chosen, err error) error {
	why := asNotFound(err)
	if why == nil {
		return err
	}
	r.addSkipped(m, why)
	return nil
}

// A bulk describes a plan that changes messages one by one.
type bulk struct {
	Changes  // as far as they are known beforehand
	messages selection
	question string // begins Plan.Question; default: the action's verb
	// chooses reports whether All chooses a held message, apart from its limit; nil for others.
	chooses func(context.Context, *yekbar.HeldMessage) (bool, error)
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
	// areTimers says that each message is the only one of its key.
	areTimers bool
	now       func(context.Context) (time.Time, error)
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
	if b.All {
		b.mostListed = o.pageSize
	}

	p := &Plan[Changes]{result: b.Changes, preview: b.preview, apply: b.apply}
	if b.All && b.messages.count > 0 {
		p.Question = cmp.Or(b.question, verbs[b.Action], b.Action) + " " + words.Plural(b.messages.count, "message", "messages") + " of " + b.of()
	}
	return p, nil
}

func (b *bulk) preview(ctx context.Context, r *Changes) error {
	r.DryRun = true
	return b.eachPage(ctx, r, func(page []Chosen) (err error) {
		var refusals map[string]error
		if b.refusals != nil {
			if refusals, err = b.refusals(ctx, page); err != nil {
				return err
			}
		}
		return r.each(page, func(m Chosen) error { return refusals[m.ID] })
	})
}

// eachPage has do sort the chosen messages into r. The messages that somebody else has changed
// before their page was read count as not changed.
func (b *bulk) eachPage(ctx context.Context, r *Changes, do func([]Chosen) error) error {
	missing := b.messages.count
	err := b.messages.eachPage(ctx, func(page []Chosen) error {
		missing -= len(page)
		return do(page)
	})
	if err == nil {
		r.NotChanged += missing
	}
	return err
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
		err = b.eachPage(ctx, r, func(page []Chosen) error { return b.change(ctx, r, page, by) })
	}

	// Some messages may be changed even after an error, so the result is completed in any case.
	replaysAll := r.All && r.Action == audit.Replay
	if replaysAll && r.hasKey && !b.areTimers {
		r.Warn("some of them have an ordering key, and later messages of it may have been applied already; claims don't store the key")
	}
	if b.undo != "" && r.Changed > 0 {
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

// change changes some of the chosen messages, and sorts them into r.
func (b *bulk) change(ctx context.Context, r *Changes, messages []Chosen, by yekbar.Actor) (err error) {
	left := messages
	if b.doMany != nil {
		if left, err = r.eachPart(messages, func(part []Chosen) ([]string, error) { return b.doMany(ctx, part, by) }); err != nil {
			return err
		}
	}
	return r.each(left, func(m Chosen) error { return b.do(ctx, m, by) })
}

// each sorts the messages into done and skipped ones. It stops at the first failure.
func (r *Changes) each(messages []Chosen, do func(Chosen) error) error {
	for _, m := range messages {
		if err := do(m); err == nil {
			r.add(m)
		} else if err := r.skip(m, err); err != nil {
			return err
		}
	}
	return nil
}

// eachPart has do change the messages in parts, and adds those to r that it has changed. It
// returns the others, as far as it came.
func (r *Changes) eachPart(messages []Chosen, do func(part []Chosen) (done []string, err error)) (left []Chosen, err error) {
	for part := range slices.Chunk(messages, perTransaction) {
		ids, err := do(part)
		done := setOf(ids)
		for _, m := range part {
			if done[m.ID] {
				r.add(m)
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
	r.addSkipped(m, NotFound("message %q of consumer %q was changed after it was chosen. To see what became of it: ", m.ID, r.Consumer).
		Then(Run("claims show", r.Consumer, m.ID)))
}

func setOf[T comparable](all []T) map[T]bool {
	set := make(map[T]bool, len(all))
	for _, v := range all {
		set[v] = true
	}
	return set
}
