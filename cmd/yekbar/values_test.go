package main

import (
	"strings"
	"testing"
)

// An empty value usually comes from a shell variable that is not set. With the
// flag's default, the command would do something else.
func TestEmptyFlagsAreRefused(t *testing.T) {
	s := newShop(t)
	for _, args := range []string{
		"dead discard inventory --all --yes --reason x --error=", "dead discard inventory --all --yes --reason x --held-as=",
		"dead replay inventory bell --reason x --payload=", "dead restore inventory --all --yes --reason x --since=", "outbox discard --all --reason x --key=",
		"import --file= --id-column a --consumer c --reason x", "import --table a --id-column a --consumer c --reason x --time-column=",
	} {
		s.want(2, "is empty: is a shell variable not set?", strings.Fields(args)...)
	}
	for _, args := range []string{"--input=", "--database=", "--broker=", "--totals="} {
		if r := call(t, nil, "demo", args); r.status != 2 || !strings.Contains(r.stderr, args[:len(args)-1]+" is empty") {
			t.Errorf("demo %s: exit status %d", args, r.status)
		}
	}
	if s.state("bell") != "dead" || s.state("/shop 536365") != "dead" {
		t.Error("something was done")
	}
	s.want(0, "inventory", "status", "--prefix=")
}
