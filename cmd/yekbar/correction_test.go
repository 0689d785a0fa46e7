package main

import (
	"strings"
	"testing"
)

func TestTheProgramTellsACorrectionAndErasesBothPayloads(t *testing.T) {
	t.Parallel()
	const id = "/shop 536365"
	s := newShop(t)
	if r := s.call(`{"units": 5050}`, "dead", "replay", "inventory", id, "--payload", "-", "--by", "ada", "--reason", "a typo"); r.status != 0 {
		t.Fatal(r.stderr)
	}

	s.want(0, "payload corrected by ada: a typo", "find", id)
	s.want(0, "the corrected payload: 15 bytes", "audit")
	s.want(0, "the payload before it was corrected", "audit")

	details := func() int { return strings.Count(s.call("", "audit", "--json").stdout, `"text"`) }
	if n := details(); n != 2 {
		t.Fatalf("the audit log has %d payloads, want the old and the new one", n)
	}

	s.want(0, "", "erase", id, "--force", "--yes", "--reason", "asked for")
	if n := details(); n != 0 {
		t.Errorf("after erase the audit log has %d payloads", n)
	}
	s.want(0, "payload corrected by ada", "find", id)
}
