package advice

import (
	"regexp"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
)

func TestAdviceOfChangedSettings(t *testing.T) {
	var (
		plain     = release{}
		byTopic   = release{config: yekbar.Config{Scope: yekbar.ScopeTopic}}
		byRegion  = release{config: yekbar.Config{Scope: func(*yekbar.Message) string { return "eu" }}}
		forever   = release{config: yekbar.Config{Retention: yekbar.KeepForever}}
		limited   = release{charges: effect.Config{Rate: 100}}
		versioned = release{config: yekbar.Config{Entity: func(m *yekbar.Message) (yekbar.Entity, error) {
			return yekbar.Entity{Name: m.ID, Version: 1}, nil
		}}}
	)

	var rows []row
	for _, c := range []struct {
		name, says    string
		in            place
		before, after release
	}{
		{"ScopeTopic is added", "its claims have no scope", refusal, plain, byTopic},
		{"ScopeTopic is removed", "its claims were made with ScopeTopic", refusal, byTopic, plain},
		{"a scope of one's own is added", "Config.Scope has changed", refusal, plain, byRegion},
		{"an ID is set", "Config.ID now takes them from a function", refusal, plain, idWithPrefix("a")},
		{"an ID is edited", "other claim keys than before", refusal, idWithPrefix("a"), idWithPrefix("b")},
		{"the retention is shorter", "Config.Retention is shorter than before", lasting, forever, plain},
		{"Entity is removed", "Config.Entity is no longer set", lasting, versioned, plain},
		{"Rate is removed", "Config.Rate is no longer set", lasting, limited, plain},
	} {
		rows = append(rows, row{
			name: c.name,
			says: c.says,
			in:   c.in,
			cause: func(s *site) {
				deploying(c.before)(s)
				s.deploy(c.after)
			},
			ways: ways{
				"undo it": func(s *site) {
					s.deployTwice(c.before)
					s.sendCopies()
				},
				"undo it after more orders": func(s *site) {
					s.order(30)
					s.pass(time.Minute)
					s.deployTwice(c.before)
				},
				"undo it, and be told again the next time": func(s *site) {
					s.order(30)
					s.pass(time.Minute)
					s.deploy(c.before)
					s.order(30)
					s.pass(time.Minute)

					s.deploy(c.after)
					s.see(c.in, c.says)
					s.deploy(c.before)
				},
				"confirm it": func(s *site) {
					name := regexp.MustCompile(`yekbar consumers confirm (\w+) --identity`).FindStringSubmatch(s.message)[1]
					plan, err := s.operator().PlanConfirmIdentity(s.Context(), name, nil)
					apply(s, plan, err)
					s.deployTwice(c.after)
				},
			},
		})
	}

	follow(t, append(rows, row{
		name: "an ID is edited after a kill",
		says: "the worker may be looking under other claim keys",
		in:   refusal,
		cause: func(s *site) {
			deploying(idWithPrefix("a"))(s)
			s.loseLastPosition()
			s.deploy(idWithPrefix("b"))
		},
		ways: ways{
			"undo it":                 deploying(idWithPrefix("a")),
			"say that it is intended": sayNothingRestored,
		},
	}))
}

func idWithPrefix(prefix string) release {
	return release{config: yekbar.Config{ID: func(m *yekbar.Message) (string, string, error) { return "", prefix + m.ID, nil }}}
}

// deployTwice also shows that a restart doesn't bring the message back.
func (s *site) deployTwice(r release) {
	s.deploy(r)
	s.wantNone("the log", s.takeLogs())
	s.deploy(r)
}
