package trail

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"unicode/utf8"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
)

// sortedKeys is a Reader whose consumers all have the same keys. It counts what is read.
type sortedKeys struct {
	Reader
	keys        []string
	jumps, read int
}

func (s *sortedKeys) Keys(_ context.Context, _, from string, limit int) ([]string, error) {
	if !utf8.ValidString(from) {
		return nil, fmt.Errorf("PostgreSQL would refuse %q", from)
	}
	i, _ := slices.BinarySearch(s.keys, from)
	keys := s.keys[i:min(i+limit, len(s.keys))]
	s.jumps, s.read = s.jumps+1, s.read+len(keys)
	return keys, nil
}

func layoutsOf(t *testing.T, keys []string, consumers int) ([]Layout, *sortedKeys) {
	t.Helper()
	slices.Sort(keys)
	r := &sortedKeys{keys: slices.Compact(keys)}
	layouts, err := Layouts(t.Context(), r, make([]string, consumers)...)
	if err != nil {
		t.Fatal(err)
	}
	return layouts, r
}

func numbered(format string, n int) (keys []string) {
	for i := range n {
		keys = append(keys, fmt.Sprintf(format, i))
	}
	return keys
}

func TestACompleteLayoutHasEveryPrefix(t *testing.T) {
	letters := []string{"a", "b", "!", "}", "\x01", "\x7f", "é", "𝄞"}
	complete := map[bool]int{}
	for seed := range uint64(100) {
		random := rand.New(rand.NewPCG(seed, 1))
		word := func(most int) (s string) {
			for range random.IntN(most + 1) {
				s += letters[random.IntN(len(letters))]
			}
			return s
		}
		var keys []string
		for range 1 + random.IntN(12) {
			p := Prefix{word(1), word(2 * random.IntN(2))}
			for range 1 << random.IntN(12) {
				keys = append(keys, p.Key(word(6)+"x"))
			}
		}
		layouts, r := layoutsOf(t, keys, 1)
		l := layouts[0]
		complete[l.Complete]++
		for _, key := range r.keys {
			if scope, source, _ := yekbar.SplitIdentity(key); l.Complete && !slices.Contains(l.Prefixes, Prefix{scope, source}) {
				t.Fatalf("seed %d: the layout %+v lacks the prefix of %q", seed, l, key)
			}
		}
		if r.jumps > MaxJumps || r.read > (MaxBare+MaxJumps)*jumpPage {
			t.Fatalf("seed %d: %d jumps read %d keys", seed, r.jumps, r.read)
		}
	}
	if complete[true] < 10 || complete[false] < 10 {
		t.Errorf("complete and incomplete layouts: %v, want many of each", complete)
	}
}

func TestLayouts(t *testing.T) {
	for name, c := range map[string]struct {
		keys                []string
		consumers, maxJumps int
		complete, hashed    bool
		has                 Prefix
	}{
		"a jump for each source": {
			keys:      slices.Concat(numbered("/a %d", 5000), numbered("t|/b %d", 5000), numbered("/c %d", 5000)),
			consumers: 1, maxJumps: 4, complete: true, has: Prefix{"t", "/b"},
		},
		"a source among a few bare IDs": {
			keys:      append(numbered("m-%d", 900), "m-5 x"),
			consumers: 1, maxJumps: 4, complete: true, has: Prefix{"", "m-5"},
		},
		"a source behind many bare IDs": {
			keys:      append(numbered("order-%06d", 50_000), "orders x"),
			consumers: 1, maxJumps: 10, has: Prefix{"", "orders"},
		},
		"scopes with many bare IDs": {
			keys:      slices.Concat(numbered("a|%d", 5000), numbered("b|%d", 5000), numbered("c|%d", 5000)),
			consumers: 1, maxJumps: 7, has: Prefix{"c", ""},
		},
		"consumers share the jumps": {
			keys:      numbered("user-%04d|/s x", 5000),
			consumers: 10, maxJumps: MaxJumps, has: Prefix{"user-0100", "/s"},
		},
		"each consumer has some of its own": {
			keys:      slices.Concat(numbered("/a %d", 50), numbered("/b %d", 50), numbered("/c %d", 50)),
			consumers: 100, maxJumps: 400, complete: true, has: Prefix{"", "/c"},
		},
		"a conflict is no long identity": {keys: []string{"x", messageids.Held(nil)}, consumers: 1, maxJumps: 1, complete: true},
		"a long identity": {
			keys:      []string{"x", Prefix{}.Key(fmt.Sprintf("%600d", 1))},
			consumers: 1, maxJumps: 1, complete: true, hashed: true,
		},
	} {
		layouts, r := layoutsOf(t, c.keys, c.consumers)
		l := layouts[len(layouts)-1]
		if r.jumps > c.maxJumps || l.Complete != c.complete || l.Hashed != c.hashed || !slices.Contains(l.Prefixes, c.has) {
			t.Errorf("%s: after %d jumps, complete is %v, hashed is %v, and there are %d prefixes", name, r.jumps, l.Complete, l.Hashed, len(l.Prefixes))
		}
	}
}
