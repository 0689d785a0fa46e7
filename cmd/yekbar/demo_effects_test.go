package main

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
)

// effectsResult is the part of the demo's JSON that the tests below look at.
type effectsResult struct {
	Orders  int64 `json:"orders"`
	Applied int64 `json:"applied"`
	Exact   bool  `json:"exact"`
	Effects struct {
		Repeated        int            `json:"charge_calls_repeated"`
		Mishaps         int            `json:"mishaps"`
		Charges         int64          `json:"charges"`
		ChargesRecorded int64          `json:"charges_recorded"`
		Declined        int64          `json:"declined"`
		Receipts        int64          `json:"receipts"`
		Recorded        int64          `json:"receipts_recorded"`
		Unclear         []string       `json:"unclear"`
		UnclearSent     int64          `json:"unclear_sent"`
		Wrong           map[string]int `json:"wrong"`
		Kills           map[string]int `json:"kills"`
	} `json:"effects"`
}

func demoEffects(t *testing.T, args ...string) (result, effectsResult) {
	t.Helper()
	r := call(t, nil, append([]string{"demo", "--effects", "--json"}, args...)...)
	var got effectsResult
	if err := json.Unmarshal([]byte(r.stdout), &got); err != nil {
		t.Fatal(err)
	}
	return r, got
}

// killPoints are the points at which the demo kills workers, and how many of twelve
// kills each one gets.
var killPoints = map[string]int{
	"before COMMIT": 2, "after COMMIT": 2,
	"charges: call begun": 1, "charges: during the call": 1, "charges: answered": 1, "charges: recorded": 1,
	"receipts: call begun": 1, "receipts: during the call": 1, "receipts: answered": 1, "receipts: recorded": 1,
}

// Workers are killed at each step of an order. The unclear receipts are listed for a
// person.
//
// One worker runs at a time. SQLite doesn't let writers take turns, so a second worker could
// handle all orders while the one that should die at a COMMIT still waits for the lock.
func TestDemoEffects(t *testing.T) {
	t.Parallel()
	const orders = 400
	database := "sqlite:" + filepath.Join(t.TempDir(), "shop.db")
	r, got := demoEffects(t, "--orders", fmt.Sprint(orders), "--kills", "12", "--workers", "1", "--database", database)
	e := got.Effects
	if r.status != 0 || !got.Exact || got.Orders != orders || got.Applied != orders || len(e.Wrong) > 0 {
		t.Errorf("exit status %d, %+v", r.status, got)
	}
	if e.Charges != e.ChargesRecorded || e.Charges+e.Declined != orders || e.Declined == 0 {
		t.Errorf("%d charges and %d declined cards for %d orders; the database has %d charges", e.Charges, e.Declined, orders, e.ChargesRecorded)
	}
	if e.Receipts != e.Recorded+e.UnclearSent || e.Recorded+int64(len(e.Unclear)) != e.Charges || len(e.Unclear) == 0 {
		t.Errorf("%d receipts for %d charges; the database has %d, and %d are unclear", e.Receipts, e.Charges, e.Recorded, len(e.Unclear))
	}
	if e.Mishaps == 0 || e.Repeated == 0 {
		t.Errorf("%d mishaps, %d calls repeated", e.Mishaps, e.Repeated)
	}
	for point, want := range killPoints {
		if e.Kills[point] < want {
			t.Errorf("%d kills at the point %q, want %d", e.Kills[point], point, want)
		}
	}
	unclear := len(e.Unclear)
	r = call(t, nil, "effects", "list", "--json", "--database", database, "--prefix", "yekbar_demo_")
	var list struct {
		Counts map[string]int `json:"counts"`
	}
	if err := json.Unmarshal([]byte(r.stdout), &list); err != nil || list.Counts["unknown"] != unclear {
		t.Errorf("yekbar effects list counts %v, want %d unknown; %v", list.Counts, unclear, err)
	}
}

// A consumer that makes the calls in its transaction charges cards again.
func TestCallsInTheHandlerAreWrong(t *testing.T) {
	t.Parallel()
	r, got := demoEffects(t, "--naive", "in-handler", "--orders", "300", "--kills", "6")
	if w := got.Effects.Wrong; r.status != 1 || got.Exact || w["charged_twice"] == 0 || w["mailed_twice"] == 0 {
		t.Errorf("exit status %d, %+v", r.status, got)
	}
	if !strings.Contains(r.stderr, "charged more than once") {
		t.Error("the verdict doesn't say what is wrong")
	}
}

func TestDemoEffectsRefuses(t *testing.T) {
	for args, want := range map[string]string{
		"--effects --chaos":              "--chaos",
		"--effects --two-services":       "--two-services",
		"--effects --naive ack-first":    "in-handler",
		"--naive in-handler --orders 10": "--effects",
	} {
		if r := call(t, nil, append([]string{"demo"}, strings.Fields(args)...)...); r.status != 2 || !strings.Contains(r.stderr, want) {
			t.Errorf("%s: exit status %d, want %q", args, r.status, want)
		}
	}
}
