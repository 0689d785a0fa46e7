package storetest_test

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/storage/sqlvalue"
	"github.com/yekbar-go/yekbar/internal/storage/trail"
)

// trailing is the right store with another Reader.
type trailing struct {
	*right
	reader trail.Reader
}

func (t trailing) Trail() trail.Reader { return t.reader }

var lettersOf = strings.NewReplacer(" ", "", "|", "").Replace

// collates sorts as the collation of a language does.
type collates struct{ trail.Reader }

func (f collates) Keys(ctx context.Context, consumer, from string, limit int) ([]string, error) {
	keys, err := f.Reader.Keys(ctx, consumer, "", 0)
	slices.SortFunc(keys, func(a, b string) int { return strings.Compare(lettersOf(a), lettersOf(b)) })
	keys = slices.DeleteFunc(keys, func(key string) bool { return lettersOf(key) < lettersOf(from) })
	return keys[:min(limit, len(keys))], err
}

type noStrays struct{ trail.Reader }

func (noStrays) Strays(context.Context, string, int) ([]trail.Stray, error) { return nil, nil }

type prunesAtOnce struct{ trail.Reader }

func (p prunesAtOnce) PruneLinks(ctx context.Context, _ int) (int, error) {
	return p.Reader.PruneLinks(ctx, 1000)
}

// oldestFirst returns the first messages of a key, and never its last ones.
type oldestFirst struct{ trail.Reader }

func (o oldestFirst) KeyLinks(ctx context.Context, key sqlvalue.Key, limit int) ([]trail.KeyLink, error) {
	links, err := o.Reader.KeyLinks(ctx, key, 0)
	slices.Reverse(links)
	return links[:min(limit, len(links))], err
}

// noKeyLinks is a store that doesn't record keys.
type noKeyLinks struct{ trail.Reader }

func (noKeyLinks) KeyLinks(context.Context, sqlvalue.Key, int) ([]trail.KeyLink, error) {
	return nil, nil
}

// anyConsumer finds a claim under every consumer's name.
type anyConsumer struct {
	trail.Reader
}

func (a anyConsumer) ClaimsOnBeat(ctx context.Context, keys []trail.ClaimKey) (map[trail.ClaimKey]trail.Claim, error) {
	found, err := a.Claims(ctx, keys)
	for existing, c := range maps.Clone(found) {
		for _, k := range keys {
			if k.Key == existing.Key {
				found[k] = c
			}
		}
	}
	return found, err
}

func trails(wrong func(trail.Reader) trail.Reader) func(*right, *instance) yekbar.Store[tx] {
	return func(r *right, i *instance) yekbar.Store[tx] {
		i.Linked = trailing{r, wrong(r.Trail())}
		return i.Linked
	}
}

// apartFromMessages writes messages and links in a transaction of their own.
type apartFromMessages struct{ *memtest.Store }

func (a apartFromMessages) Attempt(ctx context.Context, cs []yekbar.Claim, fn body) ([]yekbar.Claimed, error) {
	return a.Store.Attempt(ctx, cs, func(ctx context.Context, _ tx, fresh []int) (err error) {
		own := a.InTx(ctx, func(ctx context.Context, t tx) error {
			err = fn(ctx, t, fresh)
			return nil
		})
		if err != nil {
			return err
		}
		return own
	})
}

var trailTwins = []twin{
	{"keeps the links of a transaction that was rolled back", []string{"links: a link is written if, and only if, its message or effect is"},
		func(r *right, i *instance) yekbar.Store[tx] {
			i.Linked = apartFromMessages{r.Store}
			return r
		}},
	{"deletes all old links at once", []string{"links: old ones are deleted in steps"},
		trails(func(r trail.Reader) trail.Reader { return prunesAtOnce{r} })},
	{"finds the oldest messages of a key first", []string{
		"keys: a key leads to each claim, effect and outbox message that was committed with it",
		"keys: a key leads to parked and dead messages",
		"keys: their links are erased with the message, with the key, and by age",
	}, trails(func(r trail.Reader) trail.Reader { return oldestFirst{r} })},
	{"records no keys", []string{
		"keys: a message that is taken out of its batch has no key link",
		"keys: the messages of a StatementHandler have key links",
	}, trails(func(r trail.Reader) trail.Reader { return noKeyLinks{r} })},
	{"sorts keys without regard to spaces", []string{"trail: jumping through the claims finds what a full search finds"},
		trails(func(r trail.Reader) trail.Reader { return collates{r} })},
	{"mixes up the claims of consumers", []string{"trail: claims that are read together go to those who asked for them"},
		trails(func(r trail.Reader) trail.Reader { return anyConsumer{r} })},
	{"hides conflicts", []string{"trail: records and history tell what became of a message"},
		trails(func(r trail.Reader) trail.Reader { return noStrays{r} })},
}
