package storetest_test

import (
	"context"
	"strings"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar"
)

var claimTwins = []twin{
	{"stores no claim", []string{"a new message is applied, a duplicate is not", "of many copies at the same time, one takes effect"},
		attempts(func(r *right, ctx context.Context, cs []yekbar.Claim, fn body) ([]yekbar.Claimed, error) {
			got := duplicates(cs)
			for i := range got {
				got[i] = yekbar.Claimed{Fresh: true}
			}
			return got, r.apart(ctx, cs, fn)
		})},
	{"calls the handler for duplicates", []string{"a new message is applied, a duplicate is not"},
		attempts(func(r *right, ctx context.Context, cs []yekbar.Claim, fn body) ([]yekbar.Claimed, error) {
			got, err := r.Attempt(ctx, cs, fn)
			if err == nil && !got[0].Fresh {
				err = r.apart(ctx, cs, fn)
			}
			return got, err
		})},
	{"returns claims without their time", []string{"a new message is applied, a duplicate is not", "Bind works with a caller's own transaction"},
		func(r *right, _ *instance) yekbar.Store[tx] { return timeless{r} }},
	{"returns the program's time instead of the database's", []string{"a new message is applied, a duplicate is not"},
		answers(func(_ yekbar.Claim, c *yekbar.Claimed) { c.At = time.Now() })},
	{"returns duplicates without their state", []string{"a new message is applied, a duplicate is not", "if a copy in flight commits, a waiting copy is a duplicate"},
		answers(func(_ yekbar.Claim, c *yekbar.Claimed) { c.State = "" })},
	{"returns the new fingerprint instead of the stored one", []string{"a duplicate writes nothing"},
		answers(func(given yekbar.Claim, c *yekbar.Claimed) { c.Fingerprint = given.Fingerprint })},
	{"applies a message again if its payload has changed", []string{"a duplicate writes nothing"},
		claims(func(c *yekbar.Claim) { c.MessageID += string(c.Fingerprint) })},
	{"truncates IDs", []string{"IDs are compared byte for byte"}, ids(func(id string) string { return id[:min(len(id), 255)] })},
	{"folds the case of IDs", []string{"IDs are compared byte for byte"}, ids(strings.ToLower)},
	{"trims IDs", []string{"IDs are compared byte for byte"}, ids(func(id string) string { return strings.TrimRight(id, " ") })},
	{"normalizes accents in IDs", []string{"IDs are compared byte for byte"}, ids(func(id string) string { return strings.ReplaceAll(id, "e\u0301", "\u00e9") })},
	{"compares numeric IDs as numbers", []string{"IDs are compared byte for byte"}, ids(func(id string) string {
		if id == "1e3" {
			return "1000"
		}
		return id
	})},
	{"ignores the consumer's name in claims", []string{"each consumer has its own claims"}, claims(func(c *yekbar.Claim) { c.Consumer = "" })},
	{"joins the consumer's name and the ID to one key", []string{"each consumer has its own claims"}, claims(func(c *yekbar.Claim) {
		c.Consumer, c.MessageID = "", c.Consumer+" "+c.MessageID
	})},
	{"stores no envelopes", []string{"envelopes are stored unchanged"}, claims(func(c *yekbar.Claim) { c.Envelope = nil })},
	{"returns the new envelope instead of the stored one",
		[]string{"envelopes are stored unchanged", "the claim of an ignored message has no envelope, and its successor has its own"},
		answers(func(given yekbar.Claim, c *yekbar.Claimed) { c.Envelope = given.Envelope })},
	{"holds messages without their types", []string{"the claim of a held message has its envelope", "a rename keeps envelopes, and compares them"},
		holds(func(r *right, ctx context.Context, h yekbar.HeldMessage, version yekbar.Version) (bool, error) {
			h.Message.Type = ""
			return r.Hold(ctx, &h, version)
		})},
	{"trims fingerprints", []string{"fingerprints are stored unchanged"}, answers(func(_ yekbar.Claim, c *yekbar.Claimed) {
		c.Fingerprint = []byte(strings.TrimRight(string(c.Fingerprint), "\x00 "))
	})},
	{"stores results as text", []string{"results are stored unchanged"}, answers(func(_ yekbar.Claim, c *yekbar.Claimed) {
		c.Result = []byte(strings.ToValidUTF8(string(c.Result), "?"))
	})},
	{"stores results by ID alone, outside the transaction", []string{"results are stored unchanged"},
		func(r *right, _ *instance) yekbar.Store[tx] { return &loudResults{right: r} }},
}

// timeless returns claims without their time, in sessions too.
type timeless struct{ *right }

func (s timeless) Attempt(ctx context.Context, cs []yekbar.Claim, fn body) ([]yekbar.Claimed, error) {
	got, err := s.right.Attempt(ctx, cs, fn)
	for i := range got {
		got[i].At = time.Time{}
	}
	return got, err
}

func (s timeless) Bind(t tx) (yekbar.Session, error) {
	in, err := s.right.Bind(t)
	return timelessSession{in}, err
}

type timelessSession struct{ yekbar.Session }

func (s timelessSession) Claim(ctx context.Context, c yekbar.Claim) (yekbar.Claimed, error) {
	got, err := s.Session.Claim(ctx, c)
	got.At = time.Time{}
	return got, err
}

// loudResults stores results outside the transaction.
type loudResults struct {
	*right
	results sync.Map
}

func (s *loudResults) Attempt(ctx context.Context, cs []yekbar.Claim, fn body) ([]yekbar.Claimed, error) {
	got, err := s.right.Attempt(ctx, cs, fn)
	for i := range got {
		if v, ok := s.results.Load(cs[i].MessageID); ok && !got[i].Fresh {
			got[i].Result = v.([]byte)
		}
	}
	return got, err
}

func (s *loudResults) Bind(t tx) (yekbar.Session, error) {
	in, err := s.right.Bind(t)
	return loudSession{in, s}, err
}

type loudSession struct {
	yekbar.Session
	s *loudResults
}

func (l loudSession) SetResult(_ context.Context, c yekbar.Claim, result []byte) error {
	l.s.results.Store(c.MessageID, result)
	return nil
}
