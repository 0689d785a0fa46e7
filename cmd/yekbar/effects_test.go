package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/worker"
)

// A cardShop is a shop with the effect "charge-card". The destination refuses the call
// of "declined", gives no answer to "lost", and asks to be called later about "later".
type cardShop struct {
	*shop
	charges *effect.Effect[*sql.Tx]
	calls   map[string]int    // how often the destination was called, by ID and key
	paid    map[string]string // the answers that changed the shop, by ID
}

func newCardShop(t *testing.T) *cardShop {
	t.Helper()
	s := &cardShop{shop: newShop(t), calls: map[string]int{}, paid: map[string]string{}}
	var mu sync.Mutex // for the worker's goroutines; tests read the maps when it has ended
	charge := func(_ context.Context, c *effect.Call) ([]byte, error) {
		mu.Lock()
		defer mu.Unlock()
		s.calls[c.ID+" "+c.Key]++
		switch c.ID {
		case "declined":
			return nil, yekbar.Permanent(errors.New("no such card"))
		case "lost":
			return nil, errors.New("connection reset by \x1b[31mpeer")
		case "later":
			return nil, yekbar.RetryAfter(effect.NotDone(errors.New("too many requests")), time.Hour)
		}
		return []byte("charged"), nil
	}
	paid := func(_ context.Context, _ *sql.Tx, c *effect.Call, answer []byte) error {
		mu.Lock()
		defer mu.Unlock()
		s.paid[c.ID] = string(answer)
		return nil
	}
	var err error
	if s.charges, err = effect.New("charge-card", s.store, charge, paid, effect.Config{}); err != nil {
		t.Fatal(err)
	}
	return s
}

func (s *cardShop) plan(ids ...string) {
	s.t.Helper()
	tx, err := s.db.BeginTx(s.t.Context(), nil)
	if err != nil {
		s.t.Fatal(err)
	}
	for _, id := range ids {
		if err := s.charges.Plan(s.t.Context(), tx, &yekbar.Message{ID: id, Payload: []byte(`{"order":"` + id + `"}`)}); err != nil {
			s.t.Fatal(errors.Join(err, tx.Rollback()))
		}
	}
	if err := tx.Commit(); err != nil {
		s.t.Fatal(err)
	}
}

// work runs a worker until the reasons of all held effects are the given ones.
func (s *cardShop) work(want string) {
	s.t.Helper()
	w, err := s.charges.Worker(worker.Config{Backoff: yekbar.Backoff{Min: 10 * time.Millisecond, Max: 20 * time.Millisecond}, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		s.t.Fatal(err)
	}
	ctx, stop := context.WithTimeout(s.t.Context(), time.Minute)
	ended := make(chan error, 1)
	go func() { ended <- w.Run(ctx) }()
	for {
		c, err := whole.Backend(s.store).CountHeld(ctx, "charge-card")
		if err != nil {
			s.t.Error(fmt.Errorf("the effects are not held as %s: %w; %w", want, err, w.Health()))
			break
		}
		if fmt.Sprint(c.Reasons) == want {
			break
		}
		wait.For(ctx, 10*time.Millisecond)
	}
	stop()
	if err := <-ended; err != nil {
		s.t.Fatal(err)
	}
}

const why = "a test"

func TestEffectsCommands(t *testing.T) {
	s := newCardShop(t)
	s.want(0, "no effect needs a person", "effects", "list")
	s.want(5, `no effect "charge-card"`, "effects", "list", "charge-card")
	s.plan("lost", "declined", "later", "fine")
	s.want(0, "4 waiting: yekbar effects list --state waiting", "effects", "list")
	s.want(0, "effects: 0 unknown, 0 failed, 4 parked", "status")
	s.want(0, "charge-card: no worker runs, and 4 messages wait", "doctor")
	s.work("map[delayed:1 permanent:1 unknown:1]")

	s.want(0, "charge-card lost\n    unknown for ", "effects", "list")
	s.want(0, "too many requests", "effects", "list", "--state", "waiting")
	s.want(0, "effects: 1 unknown, 1 failed, 1 parked", "status")
	s.want(0, "charge-card: 1 unknown", "doctor")
	s.want(0, "1 begun; 1 of them may have taken effect\nlast call     20", "effects", "show", "charge-card", "lost")
	s.want(5, "did you mean lost?", "effects", "show", "charge-card", "last")
	s.want(5, "yekbar claims show charge-card fine", "effects", "show", "charge-card", "fine")
	s.want(5, `did you mean "charge-card"?`, "effects", "show", "charge-cards", "lost")
	s.want(2, "yekbar effects resolve", "dead", "replay", "charge-card", "lost", "--reason", why)
	list := s.object(0, "effects", "list", "--all")
	if n := len(list["effects"].([]any)); n != 3 || list["counts"].(map[string]any)["unknown"] != 1.0 {
		t.Errorf("%v", list)
	}
	shown := s.object(0, "effects", "show", "charge-card", "lost")
	key, _ := shown["key"].(string)
	if len(key) != 36 || shown["effect_state"] != "unknown" || shown["answer"] != nil || s.calls["lost "+key] != 1 {
		t.Errorf("%v; calls: %v", shown, s.calls)
	}

	// The answer arrives as the file has it.
	file := filepath.Join(t.TempDir(), "answer")
	answer := "\xef\xbb\xbfch_1\r\n\x00\xff"
	if err := os.WriteFile(file, []byte(answer), 0o600); err != nil {
		t.Fatal(err)
	}
	s.want(0, "lost: done", "effects", "resolve", "charge-card", "lost", "--done", "--answer", file, "--reason", why)
	if r := s.call("", "effects", "show", "charge-card", "lost", "--answer", "-"); r.stdout != answer {
		t.Errorf("the stored answer is %q", r.stdout)
	}
	s.want(0, "declined: a worker makes the call again", "effects", "resolve", "charge-card", "declined", "--again", "--new-key", "--reason", why)
	s.want(0, "later: given up", "effects", "resolve", "charge-card", "later", "--drop", "--reason", why)
	s.work("map[permanent:1]")
	if s.paid["lost"] != answer || s.calls["lost "+key] != 1 || len(s.calls) != 5 {
		t.Errorf("paid: %q; calls: %v", s.paid, s.calls)
	}
	s.want(0, "again charge-card declined", "audit", "charge-card")
}

func TestEffectsAfterARestore(t *testing.T) {
	s := newCardShop(t)
	s.plan("fine", "later")
	s.want(0, "2 effects would be treated", "effects", "restored", "charge-card", "--dry-run", "--reason", why)
	if o := s.object(0, "effects", "restored", "charge-card", "--reason", why); o["effects"] != 2.0 || o["action"] != "restored" {
		t.Errorf("%v", o)
	}
	s.work("map[unknown:2]")
	if len(s.calls) != 0 {
		t.Errorf("calls that may have been made were repeated: %v", s.calls)
	}
	// The person has asked the destination: none was made.
	s.want(0, "again: 2 messages", "effects", "resolve", "charge-card", "--all", "--again", "--reason", why)
	s.work("map[delayed:1]")
	if s.paid["fine"] != "charged" {
		t.Errorf("paid: %q", s.paid)
	}
}

func TestWrongFlagsOfEffects(t *testing.T) {
	s := newCardShop(t)
	s.plan("fine")
	missing := filepath.Join(t.TempDir(), "none")
	for args, want := range map[string]string{
		"list --state dead":                                                 `the states are "unknown", "failed"`,
		"list --state failed --all":                                         "--state and --all",
		"list --after 3":                                                    "--after requires --state",
		"list --limit 0":                                                    "--limit",
		"show charge-card fine --raw - --answer -":                          "--raw and --answer",
		"show charge-card fine --answer - --json":                           "--json",
		"resolve charge-card fine --reason x":                               "exactly one of --done",
		"resolve charge-card fine --reason x --done --drop":                 "exactly one of --done",
		"resolve charge-card fine --done":                                   "--reason",
		"resolve charge-card fine --reason x --again --answer f":            "--answer requires --done",
		"resolve charge-card fine --reason x --done --new-key":              "require --again",
		"resolve charge-card fine --reason x --done --answer " + missing:    "no such file",
		"resolve charge-card fine --reason x --done --answer=":              "--answer is empty",
		"resolve charge-card --reason x --done":                             "Name their IDs",
		"resolve charge-card fine --reason x --done --all":                  "exclude each other",
		"resolve charge-card fine --reason x --done --error x":              "--error requires --all",
		"resolve charge-card --all --reason x --again --new-key":            "name their IDs",
		"resolve charge-card fine late --reason x --done --answer " + s.url: "--answer",
		"restored charge-card":                                              "--reason",
	} {
		if r := s.want(2, want, append([]string{"effects"}, strings.Fields(args)...)...); r.stdout != "" {
			t.Errorf("%s: standard output has %q", args, r.stdout)
		}
	}
	s.want(5, "not dead but parked", "effects", "resolve", "charge-card", "fine", "--again", "--reason", "x")
	s.want(5, `no effect "inventory"`, "effects", "resolve", "inventory", "bell", "--done", "--reason", "x")
	s.want(5, `no effect "inventory"`, "effects", "restored", "inventory", "--reason", "x")
	if s.state("bell") != yekbar.StateDead {
		t.Error("a message that is no effect was changed")
	}
}
