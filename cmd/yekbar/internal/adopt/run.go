package adopt

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar"
)

const (
	maxTries    = 5 // how often a batch is tried
	claimsShown = 3 // how many claims a Report names
)

// A Row is one row of the other inbox.
type Row struct {
	Source, ID string
	At         time.Time // when the message was processed; zero: unknown
	// Unfit says why the row can't become a claim; "" if it can. The report
	// counts rows with the same text together. Value is the row's value that is
	// wrong.
	Unfit, Value string
}

// Config says how Run turns rows into claims.
type Config[Tx any] struct {
	Consumer string
	Batch    int // rows in one transaction
	// Watermark is the consumer's. Run refuses older rows: their claims would
	// be pruned, and a worker sets their messages aside anyway.
	Watermark time.Time
	// SetTimes sets the times of the claims that a transaction made; may be nil.
	SetTimes func(ctx context.Context, tx Tx, consumer string, claims []TimedClaim) error
	// TrialClaim makes Run a trial, which claims nothing. It returns an
	// existing claim.
	TrialClaim func(ctx context.Context, consumer, messageID string) (yekbar.Claimed, error)
	// Progress is called after each batch; may be nil.
	Progress func(Report)

	tried map[uint64]bool // hashes of the IDs that a trial has counted as new
	seed  maphash.Seed
}

// A TimedClaim is a claim with the time at which its message was processed.
type TimedClaim struct {
	MessageID string
	At        time.Time
}

// A Report counts rows.
type Report struct {
	Read    int
	New     int                // rows that became claims; in a trial, those that would
	Old     int                // rows that already had a claim, or were in the table twice
	Refused map[string]Refusal // by reason
	First   []string           // the first claims, new or old, in the order of the rows
}

// A Refusal counts the rows that were refused for the same reason.
type Refusal struct {
	Rows  int
	First string // describes the first of them
}

// RefusedRows returns the number of all rows that were refused.
func (r Report) RefusedRows() (n int) {
	for _, f := range r.Refused {
		n += f.Rows
	}
	return n
}

func (r *Report) refuse(why, which string) {
	f := r.Refused[why]
	f.Rows++
	if f.Rows == 1 {
		f.First = which
	}
	r.Refused[why] = f
}

// Run claims the messages of all rows. It can be repeated after an error:
// claims that it has already made count as old.
func Run[Tx any](ctx context.Context, s yekbar.Store[Tx], rows iter.Seq2[Row, error], c Config[Tx]) (Report, error) {
	r := Report{Refused: map[string]Refusal{}}
	c.tried, c.seed = map[uint64]bool{}, maphash.MakeSeed()
	batch := make([]TimedClaim, 0, c.Batch)
	flush := func() error {
		if err := claim(ctx, s, batch, c, &r); err != nil {
			return err
		}
		batch = batch[:0]
		if c.Progress != nil {
			c.Progress(r)
		}
		return nil
	}
	for row, err := range rows {
		if err != nil {
			return r, err
		}
		r.Read++
		if row.Unfit != "" {
			r.refuse(row.Unfit, strings.TrimSuffix(fmt.Sprintf("ID %.200q: %.200q", row.ID, row.Value), `: ""`))
			continue
		}
		m := yekbar.Message{Source: row.Source, ID: row.ID}
		id, err := m.Identity()
		var bad *yekbar.IdentityError
		switch {
		case errors.As(err, &bad):
			r.refuse("the ID can't be used: "+bad.Problem, fmt.Sprintf("source %.200q, ID %.200q", row.Source, row.ID))
			continue
		case err != nil:
			return r, err
		case !row.At.IsZero() && row.At.Before(c.Watermark):
			r.refuse("older than the watermark: the claim would be pruned, and a worker sets the message aside anyway", id)
			continue
		}
		if len(r.First) < claimsShown && !slices.Contains(r.First, id) {
			r.First = append(r.First, id)
		}
		batch = append(batch, TimedClaim{id, row.At})
		if len(batch) == c.Batch {
			if err := flush(); err != nil {
				return r, err
			}
		}
	}
	return r, flush()
}

// errTrial rolls back the claims of a trial.
var errTrial = errors.New("a trial claims nothing")

// claim claims a batch in one transaction.
func claim[Tx any](ctx context.Context, s yekbar.Store[Tx], batch []TimedClaim, c Config[Tx], r *Report) error {
	// Attempt requires sorted claims without duplicates.
	slices.SortStableFunc(batch, func(a, b TimedClaim) int { return strings.Compare(a.MessageID, b.MessageID) })
	once := slices.CompactFunc(slices.Clone(batch), func(a, b TimedClaim) bool { return a.MessageID == b.MessageID })
	if len(once) == 0 {
		return nil
	}
	claims := make([]yekbar.Claim, len(once))
	for i, t := range once {
		claims[i] = yekbar.Claim{Consumer: c.Consumer, MessageID: t.MessageID, Wait: 10 * time.Second}
	}
	var wouldClaim []int
	claimed, err := attempt(ctx, s, claims, func(ctx context.Context, tx Tx, fresh []int) error {
		if c.TrialClaim != nil {
			wouldClaim = fresh
			return errTrial
		}
		var timed []TimedClaim
		for _, i := range fresh {
			if !once[i].At.IsZero() {
				timed = append(timed, once[i])
			}
		}
		if len(timed) == 0 || c.SetTimes == nil {
			return nil
		}
		return c.SetTimes(ctx, tx, c.Consumer, timed)
	})
	if errors.Is(err, errTrial) {
		claimed, err = c.trialResult(ctx, claims, wouldClaim)
	}
	if err != nil {
		return err
	}
	r.Old += len(batch) - len(once)
	for i, got := range claimed {
		switch {
		case got.Fresh:
			r.New++
		case got.State == yekbar.StateApplied:
			r.Old++
		default:
			r.refuse(fmt.Sprintf("the message is %s in Yekbar: replay or discard it", got.State), once[i].MessageID)
			r.First = slices.DeleteFunc(r.First, func(id string) bool { return id == once[i].MessageID })
		}
	}
	return nil
}

// trialResult returns what Attempt would have returned if it had committed.
func (c *Config[Tx]) trialResult(ctx context.Context, claims []yekbar.Claim, fresh []int) (_ []yekbar.Claimed, err error) {
	claimed := make([]yekbar.Claimed, len(claims))
	for i := range claims {
		if slices.Contains(fresh, i) {
			hash := maphash.String(c.seed, claims[i].MessageID)
			claimed[i] = yekbar.Claimed{Fresh: !c.tried[hash], State: yekbar.StateApplied}
			c.tried[hash] = true
			continue
		}
		if claimed[i], err = c.TrialClaim(ctx, c.Consumer, claims[i].MessageID); err != nil {
			return nil, err
		}
	}
	return claimed, nil
}

// attempt calls s.Attempt again after errors that may go away. If COMMIT was not
// answered, the next attempt may find its own claims; they then count as old.
func attempt[Tx any](ctx context.Context, s yekbar.Store[Tx], claims []yekbar.Claim, fn func(context.Context, Tx, []int) error) ([]yekbar.Claimed, error) {
	for try := 1; ; try++ {
		claimed, err := s.Attempt(ctx, claims, fn)
		again := errors.Is(err, yekbar.ErrTransient) || errors.Is(err, yekbar.ErrCommitUnknown) || errors.Is(err, yekbar.ErrInFlight) || errors.Is(err, yekbar.ErrUnavailable)
		if !again || try == maxTries || ctx.Err() != nil {
			return claimed, err
		}
		select {
		case <-time.After(100 * time.Millisecond << try):
		case <-ctx.Done():
			return nil, errors.Join(err, ctx.Err())
		}
	}
}
