package main

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/settings"
	"github.com/yekbar-go/yekbar/store/schema"
)

func recoverWith(flags string) []string {
	return strings.Fields("recover --reason restore --by ada " + flags)
}

// newRestoredShop returns a shop with one waiting call.
func newRestoredShop(t *testing.T) *shop {
	s := newShop(t)
	if err := whole.Backend(s.store).Register(t.Context(), storage.Registration{Consumer: "charge", Subscription: effect.Subscription}); err != nil {
		t.Fatal(err)
	}
	if _, err := whole.Backend(s.store).Hold(t.Context(), &yekbar.HeldMessage{Consumer: "charge", MessageID: "1", State: yekbar.StateParked, Reason: yekbar.ReasonPlanned}, storage.AnyVersion); err != nil {
		t.Fatal(err)
	}
	return s
}

func TestRecoverFromEachVersionOfTheTables(t *testing.T) {
	for _, version := range []int{3, 4, 6, 9, schema.Version - 1} {
		s := newRestoredShop(t)
		if err := whole.SQLOf(s.store).MigrateTo(t.Context(), version); err != nil {
			t.Fatal(err)
		}
		s.want(4, "use yekbar recover instead", "status")
		if version >= pausableVersion {
			s.want(0, "charge: would be paused", recoverWith("--dry-run")...)
		} else {
			s.want(4, "leave out --dry-run", recoverWith("--dry-run")...)
		}
		s.want(0, fmt.Sprint("migrated the tables from version ", version), recoverWith("")...)
		s.want(0, "a recovery is not finished", "status")
		s.want(0, "yekbar recover --finish", "doctor", "--json")
		s.want(3, "inventory has parked messages", recoverWith("--finish --wait 0s")...)
		s.want(0, "1 call would be marked as unknown", recoverWith("--finish --dry-run")...)
		o := s.object(0, recoverWith("--finish --ignore-backlog")...)
		if got := fmt.Sprintln(o["stage"], o["unknown"], o["resumed"]); got != "finished map[charge:1] [charge]\n" {
			t.Errorf("version %d: %s", version, got)
		}
		s.want(0, "at any time before the restore", "effects", "show", "charge", "1")
	}
}

// A worker starts as soon as the tables are current. A trigger fails the migration that would
// allow that while an effect is not paused.
func TestRecoverPausesBeforeAWorkerCanStart(t *testing.T) {
	for _, version := range []int{3, 6, schema.Version - 1} {
		s := newRestoredShop(t)
		must.Succeed(t, whole.SQLOf(s.store).MigrateTo(t.Context(), version))
		s.exec(fmt.Sprintf(`CREATE TRIGGER worker_starts AFTER UPDATE ON yekbar_schema_version
			WHEN NEW.version = %d AND EXISTS (SELECT 1 FROM yekbar_consumers WHERE consumer_name = 'charge' AND paused = 0)
			BEGIN SELECT RAISE(ABORT, 'a worker could make a call now'); END`, schema.Version))

		s.want(0, "charge: paused", recoverWith("")...)
		must.Succeed(t, s.store.Check(t.Context()))
	}
}

func TestRecoverRefusesWrongFlags(t *testing.T) {
	s := newRestoredShop(t)
	queue := "sql:" + s.url + "?topic=other"
	for flags, want := range map[string]string{
		"--finish":                               "no recovery has begun",
		"--cancel":                               "no recovery is under way",
		"--finish --cancel":                      "can't be used together",
		"--finish --nothing-restored":            "can't be used together",
		"--nothing-restored --to a:b=1":          "rewinds nothing",
		"--ignore-backlog":                       "require --finish",
		"--same-keys-since 2026-03-01T12:00:00":  "with its zone",
		"--same-keys-since 2200-01-01T00:00:00Z": "give the time of the backup",
		"--to ORDERS=1":                          "CONSUMER:PARTITION=POSITION",
		"--to inventory:ORDERS=1":                "no such consumer has a --broker",
		"--broker nonsense":                      "not the URL of a known broker",
		"--broker " + queue:                      "CONSUMER=URL",
		"--broker inventory=" + queue:            "but its --broker is",
	} {
		s.want(2, want, recoverWith(flags)...)
	}
	s.want(5, `did you mean "inventory"`, recoverWith("--no-rewind inventroy")...)
	if entries := fmt.Sprint(s.object(0, "audit")["entries"]); entries != "[]" {
		t.Errorf("something was changed: %s", entries)
	}
}

func TestNothingRestoredEndsTheAlarm(t *testing.T) {
	s := newRestoredShop(t)
	must.Succeed(t, s.store.SetPaused(t.Context(), "charge", true, settings.Alarm()))
	must.Succeed(t, whole.Backend(s.store).ChangeSettings(t.Context(), "inventory", func(c *settings.Settings, now time.Time) {
		c.LostAt = now
		c.Gap = settings.Gap{From: map[string]string{"ORDERS": "4"}, To: map[string]string{"ORDERS": "5"}}
	}))
	s.want(2, "--nothing-restored", recoverWith("--cancel")...)
	s.want(0, "ORDERS from position 4 until before 5 would be accepted", recoverWith("--nothing-restored --dry-run")...)

	o := s.object(0, recoverWith("--nothing-restored")...)
	if got := fmt.Sprintln(o["cleared"], o["resumed"], must.Get(whole.Backend(s.store).Positions(t.Context(), "inventory"))); got != "[inventory] [charge] map[ORDERS:5]\n" {
		t.Errorf("got %s", got)
	}
	s.want(0, "nothing-restored", "audit")
	s.want(0, "nothing to clear", recoverWith("--nothing-restored")...)
}

// A worker may handle a message between a TRUNCATE and its alarm.
func TestNothingRestoredRefillsTablesWithData(t *testing.T) {
	s := newRestoredShop(t)
	db, _, _ := whole.SQLOf(s.store).Database()
	for _, table := range []string{"schema_version", "installation"} {
		must.Get(db.ExecContext(t.Context(), "DELETE FROM yekbar_"+table))
		s.want(0, "put back the rows", recoverWith("--nothing-restored")...)
		s.want(0, "charge", "status")
	}
}

func TestCtrlCLeavesTheRecoveryOpen(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("a process can't be interrupted")
	}
	s := newRestoredShop(t)
	s.want(0, "charge: paused", recoverWith("")...)
	c := command(t, append(recoverWith("--finish"), "--database", s.url)...)
	stderr, err := c.StderrPipe()
	if err == nil {
		err = c.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	for lines := bufio.NewScanner(stderr); lines.Scan(); {
		if strings.HasPrefix(lines.Text(), "waiting:") {
			break
		}
	}
	if err := c.Process.Signal(os.Interrupt); err != nil {
		t.Error(err)
	}
	rest, _ := io.ReadAll(stderr)
	if err := c.Wait(); c.ProcessState.ExitCode() != exitInterrupted || !strings.Contains(string(rest), "run the same command again") {
		t.Errorf("%v: %s", err, rest)
	}
	s.want(0, "charge: resumed", recoverWith("--cancel")...)
}

func TestPauseAllIsVisible(t *testing.T) {
	s := newRestoredShop(t)
	s.want(2, "--all", "pause", "--reason", "copy")
	s.want(2, "--all", "pause", "inventory", "--all", "--reason", "copy")
	s.want(0, "relays are paused", "pause", "--all", "--reason", "copy")
	s.want(0, "yekbar resume --all", "status")
	s.want(0, "yekbar resume --all", "doctor", "--json")
	if got, err := whole.Backend(s.store).OutboxQueue().Lease(t.Context(), "relay", nil, time.Hour); err != nil || len(got.Lanes) > 0 {
		t.Errorf("a relay gets %d lanes: %v", len(got.Lanes), err)
	}
	s.want(0, "has ended", "resume", "--all", "--reason", "copy")
	if r := s.want(0, "", "status"); strings.Contains(strings.ToLower(r.stdout), "paused") {
		t.Error("something is still paused")
	}
}
