package verify

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/internal/probe/proxy"
)

func TestWhichStatementsLeadToACommit(t *testing.T) {
	const look, claim = "SELECT 1 FROM inbox", "INSERT INTO inbox VALUES (1)"
	traffic, w := newTraffic(), &worker{}
	for _, m := range []proxy.Message{
		{Text: "SELECT version()", Commits: []string{"SELECT version()"}},
		{Text: "BEGIN"}, {Text: look}, {Text: "ROLLBACK"},
		{Text: look, Commits: []string{look}},
		{Text: "BEGIN"},
		{Text: "SELECT 2", Connection: 2},
		{Text: claim},
		{Text: "COMMIT", Commits: []string{"BEGIN", claim}},
		{Text: "SELECT 1 FROM stock", Commits: []string{"SELECT 1 FROM stock"}},
	} {
		traffic.note(w, names{tables: []string{"inbox", "stock"}}, m)
	}
	if got, want := traffic.read(nil).statements, []string{look, "BEGIN", claim}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestOnlyMessagesWithTheSameStatementsShareFaults(t *testing.T) {
	sends := func(texts ...string) cleanMessage {
		return cleanMessage{statements: numberStatements(texts), commits: []commit{{changes: "stock"}}}
	}
	c := &cleanRun{
		states:   [][]string{{"0"}, {"1"}, {"2"}, {"3"}, {"3"}},
		messages: []cleanMessage{sends("BEGIN", "UPDATE 1"), sends("BEGIN", "UPDATE 2"), sends("BEGIN", "DELETE"), sends("BEGIN")},
	}
	faults := make([]int, len(c.messages))
	for _, p := range planTransient(c) {
		for i := range p.faults {
			faults[i]++
		}
	}
	// Each change fails once. Two statements and a COMMIT, which fails in two ways, make four more.
	if want := []int{1 + 2, 1 + 2, 1 + 4, 0}; !slices.Equal(faults, want) {
		t.Errorf("the messages have %v faults, want %v", faults, want)
	}
}

func TestWhichKeysAreViolated(t *testing.T) {
	var (
		inbox    = uniqueKey{"inbox", "id", true}
		ofInbox  = uniqueKey{"inbox", "number", false}
		ledger   = uniqueKey{"ledger", "id", true}
		ofLedger = uniqueKey{"ledger", "number", false}
		invoices = uniqueKey{"invoices", "number", false}
	)
	for _, c := range []struct {
		keys   []uniqueKey
		withID string
		want   string
	}{
		{[]uniqueKey{ledger}, "ledger", ""},
		{[]uniqueKey{inbox, ofInbox}, "inbox", ""},
		{[]uniqueKey{ofLedger}, "", ""},
		{[]uniqueKey{ofLedger}, "ledger", ""},
		{[]uniqueKey{ofLedger}, "processed_messages", "ledger"},
		{[]uniqueKey{ledger, ofLedger, invoices}, "ledger", "ledger"},
		{[]uniqueKey{ledger, invoices}, "ledger", "invoices"},
	} {
		tables := slices.Sorted(maps.Keys(otherKeys(c.keys, []string{"ledger"}, strings.Fields(c.withID))))
		if got := strings.Join(tables, " "); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
