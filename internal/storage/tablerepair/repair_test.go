package tablerepair

import (
	"slices"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/store/schema"
)

func TestColumns(t *testing.T) {
	t.Parallel()
	for _, d := range schema.Dialects() {
		columns, err := Columns(d)
		if err != nil {
			t.Fatal(err)
		}
		want := []string{"consumer_name", "message_id", "failed", "crashed", "errors", "started_at", "start_until", "changed_at"}
		if got := columns[schema.Attempts]; !slices.Equal(got, want) {
			t.Errorf("%s: the columns of %s are %q, want %q", d, schema.Attempts, got, want)
		}
		if got := columns[schema.QueueMessages]; len(got) != 16 || got[15] != "acknowledged_at" {
			t.Errorf("%s: the columns of %s are %q", d, schema.QueueMessages, got)
		}
		before, err := ColumnsAt(d, 4)
		want = append(before[schema.AuditLog], "batch", "batch_end", "errors", "attempts", "held_at", "held_as")
		if got := columns[schema.AuditLog]; !slices.Equal(got, want) || before[schema.WorkerMinutes] != nil || err != nil {
			t.Errorf("%s: the columns of %s are %q, want %q; version 4 has %q: %v", d, schema.AuditLog, got, want, before, err)
		}
		ss, err := schema.Statements(d, schema.Names{}, 0, schema.Version)
		if err != nil {
			t.Fatal(err)
		}
		created := 0
		for _, s := range ss {
			if strings.Contains(s, "CREATE TABLE") {
				created++
			}
			if strings.Contains(s, "ALTER TABLE") && !addedColumn.MatchString(s) && !strings.Contains(s, "ADD INDEX") {
				t.Errorf("%s: Columns doesn't understand this statement: %s", d, s)
			}
		}
		if len(columns) != created {
			t.Errorf("%s: %d tables have columns; the migrations create %d", d, len(columns), created)
		}
	}
}

// People paste this SQL into a client. It is one line, so that a comment would
// hide the rest.
func TestMakeTable(t *testing.T) {
	t.Parallel()
	for _, d := range schema.Dialects() {
		for _, table := range schema.Tables() {
			text, err := MakeTable(schema.Names{}, d, table)
			if err != nil || !strings.HasPrefix(text, "CREATE TABLE "+schema.Names{}.Table(d, table)) || strings.Contains(text, "--") || strings.Contains(text, "\n") {
				t.Errorf("%s, %s: %q, %v", d, table, text, err)
			}
		}
	}
	if text, err := MakeColumn(schema.Names{}, schema.PostgreSQL, schema.ProcessedMessages, "message_id"); text != "" || err != nil {
		t.Errorf("MakeColumn adds a column of the primary key: %q, %v", text, err)
	}
}

func TestRepair(t *testing.T) {
	got := Repair(schema.Names{}, schema.PostgreSQL, schema.OutboxMessages, true)
	if want := `SELECT setval(pg_get_serial_sequence('"yekbar"."outbox_messages"', 'position'), (SELECT max(position) FROM "yekbar"."outbox_messages"))`; !strings.Contains(got, want) {
		t.Errorf("the repair is %s\nwant it to contain %s", got, want)
	}
	if got := Repair(schema.Names{}, schema.MariaDB, schema.Results, true); !strings.Contains(got, "`yekbar_results`") || strings.Contains(got, "setval") {
		t.Errorf("the repair on MariaDB is %s", got)
	}
}
