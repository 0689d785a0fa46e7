package chore

import (
	"context"
	"log/slog"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/broker"
)

type riskyOrder struct {
	broker.Source
	risks []broker.Risk
}

func (s *riskyOrder) NeedOrder(bool)                           {}
func (s *riskyOrder) OrderRisks(context.Context) []broker.Risk { return s.risks }
func (s *riskyOrder) IsInherent(r broker.Risk) bool            { return r.Text == "unread" }

func TestOrderRisksLastAsLongAsTheirCause(t *testing.T) {
	var log strings.Builder
	source := &riskyOrder{risks: []broker.Risk{{Text: "unread", Mend: "look"}, {Text: "shared", Mend: "stop it"}}}
	watch := &OrderWatch{Log: slog.New(slog.NewTextHandler(&log, nil))}
	watch.Use(source, true)

	watch.Check(t.Context())
	if got := watch.Warnings.All(); len(got) != 1 || got[0].Text != "shared" {
		t.Errorf("the warnings are %q, want only the one that a person can end", got)
	}

	source.risks = source.risks[:1]
	watch.Check(t.Context())
	if got := watch.Warnings.All(); len(got) > 0 || strings.Count(log.String(), "\n") != 2 {
		t.Errorf("the warnings are %q, want none, and one line for each risk in:\n%s", got, &log)
	}
}
