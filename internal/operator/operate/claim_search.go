package operate

import (
	"context"
	"net/url"
	"slices"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/operator/lists"
	"github.com/yekbar-go/yekbar/internal/trail"
)

const (
	// maxStrays bounds how many conflicts and failing messages of a consumer are read.
	maxStrays = trail.MaxBare
	// maxCandidates bounds how many keys one query looks for.
	maxCandidates = 4000
)

// A claimSearch finds the claims of IDs in one consumer, without reading all of them.
type claimSearch struct {
	trail.Layout // Complete also says that all conflicts were seen
	strays       []trail.Stray
}

func newClaimSearches(ctx context.Context, r trail.Reader, consumers ...string) ([]*claimSearch, error) {
	layouts, err := trail.Layouts(ctx, r, consumers...)
	if err != nil {
		return nil, err
	}
	var all []*claimSearch
	for i, name := range consumers {
		s := &claimSearch{Layout: layouts[i]}
		if s.strays, err = r.Strays(ctx, name, maxStrays); err != nil {
			return nil, err
		}
		if len(s.strays) >= maxStrays && s.strays[maxStrays-1].Held {
			s.Complete = false
		}
		all = append(all, s)
	}
	return all, nil
}

// A wanted is a message that is looked for.
type wanted struct {
	identity
	topic string // "": unknown
}

// meanings returns the messages that a person may mean by a text.
func meanings(text string) []wanted {
	all := []wanted{{identity: identity{id: text}}}
	if whole := identityOf(text); whole.id != text {
		all = append(all, wanted{identity: whole})
	}
	if decoded, err := url.PathUnescape(text); err == nil && decoded != text {
		all = append(all, wanted{identity: identity{id: decoded}}) // CloudEvents headers are percent-encoded
	}
	return slices.DeleteFunc(all, func(w wanted) bool { return w.id == "" })
}

// candidates returns the keys that the messages may have. guesses are sources that the
// consumer's keys may have, although none was seen.
func (s *claimSearch) candidates(ws []wanted, guesses []string) map[string]identity {
	keys := map[string]identity{}
	add := func(key string, id identity) {
		if len(keys) == maxCandidates {
			s.Complete = false
		} else if trail.Storable(key) {
			keys[key] = id
		}
	}
	try := func(w wanted, p trail.Prefix) {
		if id := (identity{p, w.id}); id.mayBe(w.identity) {
			add(p.Key(w.id), id)
		}
	}
	for _, w := range ws { // the likely ones first
		if trail.IsHash(w.id) {
			add(w.id, w.identity)
		}
		for _, scope := range []string{"", w.Scope, w.topic} {
			try(w, trail.Prefix{Scope: scope})
			try(w, trail.Prefix{Scope: scope, Source: w.Source})
		}
		for _, stray := range s.strays {
			id := identityOf(stray.Key)
			if stray.Held {
				id = identity{trail.Prefix{Source: stray.Source}, stray.ID}
			}
			if id.mayBe(w.identity) {
				add(stray.Key, id)
			}
		}
	}
	for _, w := range ws {
		for _, p := range s.Prefixes {
			try(w, p)
		}
		if !s.Complete || s.Hashed {
			for _, source := range guesses {
				try(w, trail.Prefix{Source: source})
			}
		}
	}
	return keys
}

// searchKeys returns the keys of the messages' claims. finder may be nil.
func (o *Operator) searchKeys(ctx context.Context, finder yekbar.ClaimFinder, consumer string, ws []wanted) (found map[string]identity, complete bool, err error) {
	searches, err := newClaimSearches(ctx, o.can.Trail(), consumer)
	if err != nil {
		return nil, false, err
	}
	guessed, err := o.guessHashed(ctx, consumer, ws)
	if err != nil {
		return nil, false, err
	}
	candidates := searches[0].candidates(slices.Concat(ws, guessed), nil)
	records, err := o.can.Trail().Records(ctx, consumer, lists.SortedKeys(candidates))
	if err != nil {
		return nil, false, err
	}
	found = map[string]identity{}
	for key := range records {
		found[key] = candidates[key]
	}
	if o.can.Links != nil && !o.Thorough {
		return found, searches[0].Complete, nil
	}
	return found, true, o.addAllKeys(ctx, finder, consumer, idsOf(ws), found)
}

// guessHashed returns the long IDs with each source and topic that the tables know. Their hashes
// reveal neither.
func (o *Operator) guessHashed(ctx context.Context, consumer string, ws []wanted) (guessed []wanted, _ error) {
	if !slices.ContainsFunc(idsOf(ws), mayBeHashed) {
		return nil, nil
	}
	s := &storyteller{o: o, reader: o.can.Trail(), story: &Story{}}
	if err := s.readConsumers(ctx); err != nil {
		return nil, err
	}
	for _, w := range ws {
		for _, w.Source = range append(s.guesses(), w.Source) {
			for _, w.topic = range append([]string{""}, s.consumer(consumer).topics...) {
				guessed = append(guessed, w)
			}
		}
	}
	return guessed, nil
}

// addAllKeys adds the keys that the store finds for IDs. It may read all claims of the consumer.
func (o *Operator) addAllKeys(ctx context.Context, finder yekbar.ClaimFinder, consumer string, ids []string, found map[string]identity) error {
	if finder == nil {
		return nil
	}
	for _, id := range ids {
		keys, err := finder.FindClaims(ctx, consumer, id)
		if err != nil {
			return err
		}
		for _, key := range keys {
			if _, known := found[key]; known {
				continue
			}
			found[key] = identityOf(key)
			if found[key].id == id {
				continue
			}
			h, err := o.findHeld(ctx, consumer, key) // it is held under another ID than its sender's
			if err != nil {
				return err
			}
			if h != nil {
				found[key] = identity{trail.Prefix{Source: h.Message.Source}, id}
			}
		}
	}
	return nil
}
