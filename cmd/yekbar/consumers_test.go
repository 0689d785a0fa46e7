package main

import (
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/records/losses"
	"github.com/yekbar-go/yekbar/internal/storage/settings"
)

func TestCommandsUseTheRememberedSettings(t *testing.T) {
	s := newShop(t)
	stored := func() settings.Settings {
		all, _, err := whole.Backend(s.store).ReadSettings(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return all["inventory"]
	}
	confirm := []string{"consumers", "confirm", "inventory", "--reason", "moved"}
	for _, c := range []settings.Config{{Scope: settings.NoScope, Retention: 24 * time.Hour}, {Scope: settings.TopicScope, Retention: 48 * time.Hour}} {
		if err := whole.Backend(s.store).ChangeSettings(t.Context(), "inventory", func(s *settings.Settings, now time.Time) { s.Start("inventory", c, false, now) }); err != nil {
			t.Fatal(err)
		}
		for text, args := range map[string][]string{
			"under another topic":     append(confirm, "--subscription", "nats ORDERS2/inventory"),
			"the workers keep claims": {"prune", "inventory", "--retention", "1d", "--reason", "full"},
		} {
			if r := s.call("", args...); strings.Contains(r.stdout+r.stderr, text) != (c.Scope == settings.TopicScope) {
				t.Errorf("with %+v, %q printed %+v", c, args, r)
			}
		}
	}

	s.exec("CREATE TABLE inbox (id TEXT, producer TEXT)", "INSERT INTO inbox VALUES ('a', '/shop')")
	for _, c := range []struct {
		flags []string
		want  settings.Import
	}{
		{[]string{"--dry-run"}, settings.Import{}},
		{nil, settings.Import{WithoutSource: true}},
		{[]string{"--source-column", "producer"}, settings.Import{WithSource: true, WithoutSource: true}},
	} {
		s.want(0, "won't find these claims", append([]string{"import", "--table", "inbox", "--id-column", "id", "--consumer", "inventory", "--reason", "move"}, c.flags...)...)
		if got := stored().Import; got != c.want {
			t.Errorf("after an import with %q: %+v, want %+v", c.flags, got, c.want)
		}
	}

	s.want(2, "--subscription NAME or --identity", confirm...)
	s.want(0, "one start without its earlier claims", append(confirm, "--identity")...)
	if got := stored(); got.Import != (settings.Import{}) || len(got.Changed) > 0 || got.ConfirmedAt.IsZero() {
		t.Errorf("after the confirmation: %+v", got)
	}
}

func TestALossShowsUntilItIsConfirmed(t *testing.T) {
	s := newShop(t)
	lost := losses.Records{{Consumer: "inventory", Loss: broker.Loss{Partition: "orders/3", From: "10", To: "60"}}}
	if _, err := losses.Add(t.Context(), whole.Backend(s.store), lost); err != nil {
		t.Fatal(err)
	}
	const offsets, command = "orders/3, at the offsets 10 to 59", "consumers confirm inventory --loss --reason TEXT"
	wantShown := func(want bool) {
		for _, args := range []string{"status", "status inventory", "status --json", "doctor"} {
			r := s.call("", strings.Fields(args)...)
			text := strings.Join(strings.Fields(r.stdout), " ")
			if strings.Contains(text, offsets) != want || strings.Contains(text, command) != want {
				t.Errorf("%s printed %+v; want the loss in it: %v", args, r, want)
			}
		}
	}

	wantShown(true)
	s.want(exitUsage, "of its own", strings.Fields(command+" --identity")...)
	s.want(0, "1 loss is confirmed", strings.Fields(command)...)
	wantShown(false)
	s.want(0, "confirm-loss", "audit")
}

func TestARemovedConsumerIsNotMissed(t *testing.T) {
	s := newShop(t)
	if _, err := whole.Backend(s.store).Watermark(t.Context(), "mailing", time.Hour); err != nil {
		t.Fatal(err)
	}
	s.exec("UPDATE yekbar_consumers SET watermark_called_at = '2021-01-01T00:00:00.000Z'")
	doctor := func() string { return strings.Join(strings.Fields(s.call("", "doctor").stdout), " ") }

	const command = "consumers confirm mailing --removed --reason TEXT"
	if found := doctor(); !strings.Contains(found, command) {
		t.Fatalf("doctor printed %s", found)
	}
	s.want(exitUsage, "of its own", strings.Fields(command+" --loss")...)
	s.want(0, "no longer missed", strings.Fields(command)...)
	s.want(0, "confirm-removal", "audit")
	if found := doctor(); strings.Contains(found, command) {
		t.Errorf("afterwards, doctor printed %s", found)
	}
}
