package settings_test

import (
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/records/settings"
)

func TestASwitchOfTheScopeIsRefused(t *testing.T) {
	renamed := renaming("inventory", "stock")
	renamed.config.Scope = yekbar.ScopeTopic
	for name, c := range map[string][2]release{
		"added":         {{}, scoped(yekbar.ScopeTopic)},
		"dropped":       {scoped(yekbar.ScopeTopic), {}},
		"made global":   {scoped(yekbar.ScopeTopic), scoped(yekbar.ScopeGlobal)},
		"with a rename": {{}, renamed},
	} {
		onSite(t, name, func(s *site) {
			s.order(1, 3)
			s.run(c[0])
			s.order(1, 4)
			s.wantRefusal(s.run(c[1]), "yekbar consumers confirm stock --identity")
			s.wantLog(s.run(c[0]), "")
			s.wantExact(4)

			s.confirm()
			s.run(c[0]) // a restart doesn't use the confirmation up
			s.order(1, 1)
			must.Succeed(s, s.run(c[1]).stop())
			if s.booked("1") != 2 {
				s.Error("without the refusal nothing is doubled, so this test can't fail")
			}
			back := c[1]
			back.config = c[0].config
			s.wantRefusal(s.run(back), "--identity")
		})
	}
	onSite(t, "but not without claims", func(s *site) {
		s.run(release{})
		s.wantLog(s.run(scoped(yekbar.ScopeTopic)), "")
	})
}

func keeping(d time.Duration) release { return release{config: yekbar.Config{Retention: d}} }

func TestAChangedSettingIsWarnedOf(t *testing.T) {
	entity := release{config: yekbar.Config{Entity: func(m *yekbar.Message) (yekbar.Entity, error) { return yekbar.Entity{Name: m.ID, Version: 1}, nil }}}
	for name, c := range map[string]struct {
		before, after release
		text          string
		undoable      bool
	}{
		"ID set":            {release{}, prefixed("a"), "Config.ID", false},
		"ID edited":         {prefixed("a"), prefixed("b"), "Config.ID", false},
		"own scope":         {release{}, scoped(tenant), "Config.Scope", false},
		"less retention":    {release{}, keeping(time.Hour), "Config.Retention", true},
		"no longer forever": {keeping(yekbar.KeepForever), release{}, "Config.Retention", true},
		"Entity dropped":    {entity, release{}, "Config.Entity", true},
		"Rate dropped":      {release{charges: effect.Config{Rate: 100}}, release{}, "Config.Rate", true},
	} {
		onSite(t, name, func(s *site) {
			s.order(1, 3)
			s.run(c.before)
			s.wantLog(s.run(c.after), c.text)
			s.wantLog(s.run(c.after), "")
			s.wantDoctor(c.text)
			switch {
			case c.undoable:
				s.wantLog(s.run(c.before), "")
			case name == "ID set":
				s.pass(settings.ReportedFor)
			default:
				s.confirm()
				s.wantLog(s.run(c.after), "")
			}
			s.wantDoctor("")
		})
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
		"a new consumer": {release{}, func(s *site) { s.broker = newBroker() }, release{consumer: "mail", effect: "send"}},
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
