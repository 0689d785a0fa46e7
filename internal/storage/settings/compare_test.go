package settings_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/parts/claims"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/storage/settings"
)

func identified(id yekbar.IDFunc) release { return release{config: yekbar.Config{ID: id}} }

// meter publishes readings of a charger, which have IDs in several places.
func (s *site) meter(first, last int) {
	for n := first; n <= last; n++ {
		m := &yekbar.Message{ID: fmt.Sprint(n), Topic: "orders", Payload: fmt.Appendf(nil, `{"charger":"C7","seq":%d,"day":3,"next":%d}`, n, n+1)}
		m.Header.Add("event-id", fmt.Sprint("e", n))
		m.Header.Add("trace-id", fmt.Sprint("t", n))
		m.Header.Add(yekbar.OriginHeader, "north")
		must.Succeed(s, s.broker.Publisher().Publish(s.Context(), []*yekbar.Message{m}))
	}
}

// withoutHistory hides the acknowledged messages, which RabbitMQ and SQS don't keep.
func (s *site) withoutHistory(r release) release {
	r.source = plainSource{s.broker.Source("orders")}
	return r
}

func TestOtherClaimKeysAreRefused(t *testing.T) {
	renamed := renaming("inventory", "stock")
	renamed.config.Scope = yekbar.ScopeTopic
	bySeq := identified(yekbar.FromJSON("charger", "seq").ID)

	for name, c := range map[string]struct {
		before, after release
		needsHistory  bool
	}{
		"ScopeTopic is added":         {after: scoped(yekbar.ScopeTopic)},
		"ScopeTopic is dropped":       {before: scoped(yekbar.ScopeTopic)},
		"ScopeTopic becomes global":   {before: scoped(yekbar.ScopeTopic), after: scoped(yekbar.ScopeGlobal)},
		"ScopeTopic and a rename":     {after: renamed},
		"a scope of one's own":        {after: scoped(tenant)},
		"ScopeOrigin becomes another": {before: scoped(yekbar.ScopeOrigin), after: scoped(tenant)},
		"an ID is set":                {after: bySeq},
		"an ID is dropped":            {before: bySeq},
		"a third path":                {before: bySeq, after: identified(yekbar.FromJSON("charger", "seq", "day").ID)},
		"the paths change places":     {before: bySeq, after: identified(yekbar.FromJSON("seq", "charger").ID)},
		"another header":              {before: identified(yekbar.IDFromHeader("event-id")), after: identified(yekbar.FromHeader("trace-id").ID)},
		"a place in front":            {after: identified(yekbar.FirstID(yekbar.FromHeader("event-id").ID, yekbar.IDFromTransport))},
		"paths become a function":     {before: bySeq, after: prefixed("a")},
		"a function is edited":        {before: prefixed("a"), after: prefixed("b"), needsHistory: true},
	} {
		test := func(s *site, run func(release) *pod) {
			s.meter(1, 3)
			run(c.before)
			s.meter(1, 4)
			s.wantRefusal(run(c.after), "yekbar consumers confirm stock --identity")
			s.wantRefusal(run(c.after), "would find no claim")
			s.wantLog(run(c.before), "")
			s.wantExact(4)

			s.confirm()
			run(c.before) // a restart doesn't use the confirmation up
			s.meter(1, 1)
			must.Succeed(s, run(c.after).stop())
			if s.booked("1") != 2 {
				s.Error("without the refusal nothing is doubled, so this test can't fail")
			}

			// The confirmation was for one switch.
			s.pass(2 * time.Hour)
			s.meter(5, 5+claims.Sample)
			s.wantLog(run(c.after), "")
			back := c.after
			back.config = c.before.config
			s.wantRefusal(run(back), "--identity")
		}

		onSite(t, name, func(s *site) { test(s, s.run) })
		if !c.needsHistory {
			onSite(t, name+", without history", func(s *site) {
				test(s, func(r release) *pod { return s.run(s.withoutHistory(r)) })
			})
		}
	}

	onSite(t, "the new IDs are those of other messages", func(s *site) {
		s.meter(1, 3)
		s.run(identified(yekbar.FromJSON("seq").ID))
		must.Succeed(s, s.store.InTx(s.Context(), func(ctx context.Context, tx tx) error {
			byHand := must.Get(yekbar.NewConsumer("stock", s.store, book, yekbar.Config{}))
			_, err := byHand.ClaimTx(ctx, tx, &yekbar.Message{ID: "4"})
			return err
		}))
		s.wantRefusal(s.run(identified(yekbar.FromJSON("next").ID)), `from the JSON field "seq", but Config.ID now takes them from the JSON field "next"`)
	})
}

// Settings from before schema version 12 say only whether Config.ID is set.
func TestSettingsWithoutThePlaceOfTheID(t *testing.T) {
	bySeq := identified(yekbar.FromJSON("charger", "seq").ID)
	for name, c := range map[string]struct {
		before, after release
		refused       bool
	}{
		"no ID":            {},
		"the same ID":      {before: bySeq, after: bySeq},
		"the same scope":   {before: scoped(yekbar.ScopeOrigin), after: scoped(yekbar.ScopeOrigin)},
		"a fallback":       {after: identified(yekbar.FirstID(yekbar.IDFromTransport, bySeq.config.ID))},
		"an ID is set":     {after: bySeq, refused: true},
		"an ID is dropped": {before: bySeq, refused: true},
	} {
		onSite(t, name, func(s *site) {
			s.meter(1, 3)
			s.run(s.withoutHistory(c.before))
			must.Succeed(s, s.store.ChangeSettings(s.Context(), "stock", func(stored *settings.Settings, _ time.Time) {
				stored.IDFrom = ""
				stored.ByOrigin = false
			}))

			if err := s.run(s.withoutHistory(c.after)).stop(); (err != nil) != c.refused {
				s.Errorf("Run returned %v", err)
			}
		})
	}
}

func keeping(d time.Duration) release { return release{config: yekbar.Config{Retention: d}} }

func TestAChangedSettingIsWarnedOf(t *testing.T) {
	entity := release{config: yekbar.Config{Entity: func(m *yekbar.Message) (yekbar.Entity, error) { return yekbar.Entity{Name: m.ID, Version: 1}, nil }}}
	for name, c := range map[string]struct {
		before, after release
		text          string
	}{
		"less retention":    {release{}, keeping(time.Hour), "Config.Retention"},
		"no longer forever": {keeping(yekbar.KeepForever), release{}, "Config.Retention"},
		"Entity dropped":    {entity, release{}, "Config.Entity"},
		"Rate dropped":      {release{charges: effect.Config{Rate: 100}}, release{}, "Config.Rate"},
	} {
		for ending, end := range map[string]func(*site){
			"undone":    func(s *site) { s.wantLog(s.run(c.before), "") },
			"confirmed": (*site).confirm,
			"old":       func(s *site) { s.pass(settings.ReportedFor) },
		} {
			if name == "Rate dropped" && ending == "confirmed" { // that would need the effect's name
				continue
			}

			onSite(t, name+", until it is "+ending, func(s *site) {
				s.order(1, 3)
				s.run(c.before)
				s.wantLog(s.run(c.after), c.text)
				s.wantLog(s.run(c.after), "")
				s.wantDoctor(c.text)
				end(s)
				s.wantDoctor("")
			})
		}
	}
}

func TestHarmlessStartsAreQuiet(t *testing.T) {
	for name, c := range map[string]struct {
		before  release
		between func(*site)
		after   release
	}{
		"a restart":      {prefixed("a"), func(*site) {}, prefixed("a")},
		"a month off":    {release{}, func(s *site) { s.pass(31 * 24 * time.Hour) }, release{}},
		"a move":         {release{}, func(s *site) { s.store = s.store.Backup() }, release{}},
		"ScopeGlobal":    {release{}, func(*site) {}, scoped(yekbar.ScopeGlobal)},
		"more retention": {release{}, func(*site) {}, keeping(yekbar.KeepForever)},
		"pruned claims": {keeping(time.Minute), func(s *site) {
			p := s.start(keeping(time.Minute))
			s.pass(6 * time.Minute)
			must.Succeed(s, p.stop())
			if _, err := s.store.Claim(s.Context(), "stock", "3"); err == nil {
				s.Fatal("the claim was not pruned")
			}
		}, keeping(time.Minute)},
	} {
		onSite(t, name, func(s *site) {
			s.order(1, 3)
			s.run(c.before)
			c.between(s)
			s.order(4, 6)
			s.wantLog(s.run(c.after), "")
			s.wantExact(6)
			s.wantDoctor("")
		})
	}
}

func TestTheFirstMessageIsComparedWithAnImport(t *testing.T) {
	sourced := release{config: yekbar.Config{ID: func(m *yekbar.Message) (string, string, error) { return "/shop", m.ID, nil }}}
	for name, c := range map[string]struct {
		right, wrong release
		text         string
	}{
		"ScopeTopic": {release{}, scoped(yekbar.ScopeTopic), "have no scope"},
		"own scope":  {scoped(yekbar.ScopeGlobal), scoped(tenant), "have no scope"},
		"a source":   {release{}, sourced, "with --source-column"},
		"no source":  {sourced, release{}, "without --source-column"},
	} {
		onSite(t, name, func(s *site) {
			old, err := yekbar.NewConsumer("stock", s.store, book, c.right.config)
			must.Succeed(s, err)
			_, err = old.Process(s.Context(), &yekbar.Message{ID: "1"})
			must.Succeed(s, err)
			must.Succeed(s, s.store.ChangeSettings(s.Context(), "stock", func(s *settings.Settings, _ time.Time) {
				s.Import = settings.Import{WithSource: c.right.config.ID != nil, WithoutSource: c.right.config.ID == nil}
			}))
			s.order(1, 2)
			for range 2 {
				s.wantRefusal(s.run(c.wrong), c.text)
			}
			s.wantLog(s.run(c.right), "")
			s.wantDoctor("")
			if s.booked("1") != 1 || s.booked("2") != 1 {
				s.Errorf("the orders were booked %d and %d times", s.booked("1"), s.booked("2"))
			}
		})
	}
}
