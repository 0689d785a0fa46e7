package storetest

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
	"github.com/yekbar-go/yekbar/internal/storage/sqlvalue"
	"github.com/yekbar-go/yekbar/internal/storage/trail"
)

// These checks are for Yekbar's own stores. They are skipped for others.

func trailChecks[Tx any]() []check[Tx] {
	return []check[Tx]{
		{name: "links: a link is written if, and only if, its message or effect is", run: linksCommit[Tx]},
		{name: "links: old ones are deleted in steps", run: linksPruned[Tx]},
		{name: "keys: a key leads to each claim, effect and outbox message that was committed with it", run: keysCommit[Tx]},
		{name: "keys: a key leads to parked and dead messages", run: keysOfHeld[Tx]},
		{name: "keys: a message that is taken out of its batch has no key link", run: keysOfUndone[Tx]},
		{name: "keys: the messages of a StatementHandler have key links", run: keysOfStatements[Tx]},
		{name: "keys: their links are erased with the message, with the key, and by age", run: keysErased[Tx]},
		{name: "trail: jumping through the claims finds what a full search finds", run: jumpsFindAll[Tx]},
		{name: "trail: records and history tell what became of a message", run: trailRecords[Tx]},
		{name: "trail: claims that are read together go to those who asked for them", run: readsClaimsTogether[Tx]},
	}
}

func (e *env[Tx]) trail() trail.Reader {
	e.Helper()
	return e.backend.Trail()
}

// linked returns the environment of the store that writes links.
func (e *env[Tx]) linked() *env[Tx] {
	e.Helper()
	if e.Linked == nil {
		e.Skip("the Instance has no Linked store")
	}
	instance, linked := *e.Instance, *e
	instance.Store = e.Linked
	linked.Instance = &instance
	return &linked
}

func causedBy(ctx context.Context, key string) context.Context {
	return yekbar.WithCause(ctx, yekbar.Cause{Consumer: suite, Message: &yekbar.Message{}, MessageID: key})
}

// wantLinks compares links, in any order.
func (e *env[Tx]) wantLinks(read func(context.Context, []string, int) ([]trail.Link, error), ids []string, want ...sqlvalue.Link) []trail.Link {
	e.Helper()
	links := get(e, "reading links", func() ([]trail.Link, error) { return read(e.ctx, ids, 100) })
	left := slices.Clone(want)
	for _, l := range links {
		if i := slices.Index(left, l.Link); i >= 0 && !l.At.IsZero() {
			left = slices.Delete(left, i, i+1)
		}
	}
	if len(left) > 0 || len(links) != len(want) {
		e.Errorf("the IDs %q have the links %+v, want %+v", ids, links, want)
	}
	return links
}

func linksCommit[Tx any](plain *env[Tx]) {
	e := plain.linked()
	r := e.trail()
	adds := func(e *env[Tx], cause, id string, then error) body[Tx] {
		return func(ctx context.Context, tx Tx, _ []int) error {
			if cause != "" {
				ctx = causedBy(ctx, cause)
			}
			first, second := letter(id, ""), letter(id+"-b", "")
			first.Source = "/shop"
			second.Topic = "it's \xff"
			if err := e.post(ctx, tx, outboxtable.Addition{Messages: []*yekbar.Message{first, second}}); err != nil {
				return err
			}
			if _, err := e.plan(ctx, tx, planned(id), longWait); err != nil {
				return err
			}
			return then
		}
	}
	linksOf := func(consumer, cause, id string) []sqlvalue.Link {
		return []sqlvalue.Link{
			{Name: "orders", MessageID: "/shop " + id, CauseConsumer: consumer, CauseID: cause},
			{Name: "it's \xff", MessageID: id + "-b", CauseConsumer: consumer, CauseID: cause},
			{Effect: true, Name: suite, MessageID: id, CauseConsumer: consumer, CauseID: cause},
		}
	}
	if !plain.trail().WritesLinks() {
		plain.apply("off", adds(plain, "off", "a", nil))
	}
	_, err := e.settle(claimsOf("failed"), adds(e, "failed", "b", errBusiness))
	e.wantError(err, errBusiness)
	e.apply("undone", func(ctx context.Context, tx Tx, _ []int) error {
		e.wantError(e.Savepoint(ctx, tx, func(ctx context.Context, tx Tx) error { return adds(e, "undone", "c", errBusiness)(ctx, tx, nil) }), errBusiness)
		return nil
	})
	e.wantLinks(r.Links, []string{"a", "a-b", "b", "b-b", "c", "c-b"})

	e.apply("tenant|/in m-1", adds(e, "tenant|/in m-1", "d", nil))
	links := e.wantLinks(r.Consequences, []string{"m-1"}, linksOf(suite, "tenant|/in m-1", "d")...)
	e.apply("again", adds(e, "again", "d", nil)) // the effect is planned already
	e.wantLinks(r.Consequences, []string{"again"}, linksOf(suite, "again", "d")[:2]...)

	tx, end, err := e.Begin(e.ctx)
	if err != nil {
		e.Fatalf("Instance.Begin returned error %v", err)
	}
	err = adds(e, "", "e", nil)(e.ctx, tx, nil)
	if endErr := end(e.ctx, err == nil); err != nil || endErr != nil {
		e.Fatalf("a transaction of the user's returned the errors %v and %v", err, endErr)
	}
	links = append(links, e.wantLinks(r.Links, []string{"e", "e-b"}, linksOf("", "", "e")...)...)
	for _, l := range slices.DeleteFunc(links, func(l trail.Link) bool { return l.Effect }) {
		rows := get(e, "Outbox", func() ([]trail.OutboxRow, error) { return r.Outbox(e.ctx, []int64{l.Position}, nil) })
		if len(rows) != 1 || rows[0].Topic != l.Name || strings.TrimSpace(rows[0].Source+" "+rows[0].ID) != l.MessageID || rows[0].State != "waiting" {
			e.Errorf("the link %+v has the position of %+v, want that of its waiting message", l, rows)
		}
	}
}

func linksPruned[Tx any](plain *env[Tx]) {
	e := plain.linked()
	r := e.trail()
	e.mail("old", letter("a", ""), letter("b", ""), letter("c", ""))
	e.later(2 * time.Hour)
	e.mail("young", letter("d", ""))
	e.later(trail.KeepLinks - time.Hour)
	for _, want := range []int{2, 1, 0} {
		if n := get(e, "PruneLinks", func() (int, error) { return r.PruneLinks(e.ctx, 2) }); n != want {
			e.Errorf("PruneLinks with a limit of 2 deleted %d links, want %d", n, want)
		}
	}
	e.wantLinks(r.Links, []string{"a", "b", "c", "d"}, sqlvalue.Link{Name: "orders", MessageID: "d"})
}

// jumpsFindAll makes claims whose scopes, sources and IDs begin with each other, and sort
// around the space and the "|".
func jumpsFindAll[Tx any](e *env[Tx]) {
	r, finder := e.trail(), e.backend
	parts := []string{"a", "a!", "a}", "a\x01", "A", "é", "a%", "sha256:a", `a"'\`}
	ids := append([]string{"a b", "a|b", " a"}, parts...)
	for seed := range uint64(3) {
		random, consumer := rand.New(rand.NewPCG(seed, 29)), fmt.Sprint("seed-", seed)
		var prefixes []trail.Prefix
		for range 10 {
			p := trail.Prefix{Scope: parts[random.IntN(len(parts))], Source: parts[random.IntN(len(parts))]}
			prefixes = append(prefixes, []trail.Prefix{{Source: p.Source}, p, {Scope: p.Scope}, {}}[random.IntN(2+int(seed))]) // seed 0 has no bare IDs
		}
		all := map[string]string{} // the ID of each key
		for range 200 {
			id := ids[random.IntN(len(ids))]
			all[prefixes[random.IntN(len(prefixes))].Key(id)] = id
		}
		keys := slices.Sorted(maps.Keys(all))
		claims := claimsOf(keys...)
		for i := range claims {
			claims[i].Consumer = consumer
		}
		get(e, "Attempt", func() ([]yekbar.Claimed, error) { return e.Store.Attempt(e.ctx, claims, e.adds()) })

		layout := get(e, "Layouts", func() ([]trail.Layout, error) { return trail.Layouts(e.ctx, r, consumer) })[0]
		var candidates []string
		for _, p := range layout.Prefixes {
			for _, id := range ids {
				candidates = append(candidates, p.Key(id))
			}
		}
		records := get(e, "Records", func() (map[string]trail.Record, error) { return r.Records(e.ctx, consumer, candidates) })
		if found := slices.Sorted(maps.Keys(records)); !layout.Complete || !slices.Equal(found, keys) {
			e.Errorf("seed %d: the layout %+v finds the claims %q, want %q", seed, layout, found, keys)
		}
		for _, id := range ids[:4] {
			want := slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return all[key] != id })
			if found := get(e, "FindClaims", func() ([]string, error) { return finder.FindClaims(e.ctx, consumer, id) }); !slices.Equal(found, want) {
				e.Errorf("seed %d: FindClaims(%q) returned %q, want %q", seed, id, found, want)
			}
		}
	}
}

func trailRecords[Tx any](e *env[Tx]) {
	r, conflict := e.trail(), held(messageids.Held([]byte("place")), yekbar.StateDead, yekbar.ReasonConflict)
	conflict.Message.Source = "/shop"
	conflict.Message.ID = "applied"
	get(e, "Hold", func() (bool, error) { return e.backend.Hold(e.ctx, conflict, storage.AnyVersion) })
	e.apply("applied", e.adds())
	e.bury("discarded")
	dead := e.one("discarded")
	e.done("Discard", func() error { return e.backend.Discard(e.ctx, suite, "discarded", storage.AnyVersion, someone) })
	get(e, "AddFailure", func() (storage.Attempts, error) { return e.backend.AddFailure(e.ctx, suite, "failing", "no stock") })
	get(e, "Start", func() (storage.Attempts, error) { return e.backend.Start(e.ctx, suite, "running", time.Hour) })

	keys := []string{"applied", "discarded", "failing", "running", "none", conflict.MessageID}
	records := get(e, "Records", func() (map[string]trail.Record, error) { return r.Records(e.ctx, suite, keys) })
	describe := func(r trail.Record) string {
		return fmt.Sprintf("%s %s %d %q %s", r.State, r.HeldAs, r.Attempts, r.Errors, r.ID)
	}
	want := map[string]trail.Record{
		"applied":          {State: yekbar.StateApplied},
		"discarded":        {State: yekbar.StateDead},
		"failing":          {Attempts: 1, Errors: []string{"no stock"}},
		conflict.MessageID: {State: yekbar.StateDead, HeldAs: yekbar.ReasonConflict, Attempts: conflict.Attempts, Errors: conflict.Errors, ID: "applied"},
	}
	if !maps.EqualFunc(records, want, func(a, b trail.Record) bool { return describe(a) == describe(b) }) {
		e.Errorf("Records returned %+v, want %+v", records, want)
	}
	strays := get(e, "Strays", func() ([]trail.Stray, error) { return r.Strays(e.ctx, suite, 10) })
	if want := []trail.Stray{{Key: conflict.MessageID, Held: true, Source: "/shop", ID: "applied"}, {Key: "failing"}}; !slices.Equal(strays, want) {
		e.Errorf("Strays returned %+v, want %+v", strays, want)
	}
	history := get(e, "History", func() ([]yekbar.AuditEntry, error) { return r.History(e.ctx, suite, keys, 10) })
	if len(history) != 1 || history[0].Action != "discard" || history[0].Detail != nil || !slices.Equal(history[0].Errors, dead.Errors) {
		e.Errorf("History returned %+v, want the discard with the errors %q, and without the message's copy", history, dead.Errors)
	}

	e.mail("sender", letter("m-1", ""), letter("m-2", ""))
	rows := get(e, "Outbox", func() ([]trail.OutboxRow, error) { return r.Outbox(e.ctx, nil, []string{"m-2"}) })
	if len(rows) != 1 || rows[0].ID != "m-2" {
		e.Errorf("Outbox returned %+v, want the row of m-2", rows)
	}
}
