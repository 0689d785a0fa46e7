package storetest

import (
	"bytes"
	"context"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar"
)

func claimChecks[Tx any]() []check[Tx] {
	return []check[Tx]{
		{name: "a new message is applied, a duplicate is not", run: newAndDuplicate[Tx], single: true},
		{name: "a duplicate writes nothing", run: duplicateWritesNothing[Tx]},
		{name: "IDs are compared byte for byte", run: identities[Tx]},
		{name: "each consumer has its own claims", run: consumers[Tx]},
		{name: "fingerprints are stored unchanged", run: fingerprints[Tx]},
		{name: "results are stored unchanged", run: results[Tx]},
	}
}

func newAndDuplicate[Tx any](e *env[Tx]) {
	before := time.Now()
	first, err := e.settle(claimsOf("m-1"), e.adds("n"))
	if err != nil || len(first) != 1 || !first[0].Fresh {
		e.Fatalf("the first delivery returned %s, want one fresh claim", answer(first, err))
	}
	var at time.Time
	for range 3 {
		again, err := e.settle(claimsOf("m-1"), func(context.Context, Tx, []int) error {
			e.Error("the store called the handler for a duplicate")
			return nil
		})
		if err != nil || len(again) != 1 || again[0].Fresh {
			e.Fatalf("a later delivery returned %s, want one duplicate", answer(again, err))
		}
		c := again[0]
		if c.State != yekbar.StateApplied {
			e.Errorf("a duplicate has the state %q, want %q", c.State, yekbar.StateApplied)
		}
		if !bytes.Equal(c.Fingerprint, fingerprintOf("m-1")) {
			e.Errorf("a duplicate has the fingerprint %x, want the stored %x", c.Fingerprint, fingerprintOf("m-1"))
		}
		if len(c.Result) != 0 {
			e.Errorf("a duplicate has the result %q, but no result was stored", c.Result)
		}
		// The database may run on another machine with another clock. An hour
		// finds a wrong time zone or unit, and allows for drift.
		if d := c.At.Sub(before).Abs(); d > time.Hour {
			e.Errorf("a duplicate was claimed at %v, which is %v from now; want less than an hour", c.At, d)
		}
		if !at.IsZero() && !c.At.Equal(at) {
			e.Errorf("a duplicate was claimed at %v, but an earlier one said %v: want the stored time", c.At, at)
		}
		at = c.At
	}
	if f := first[0].At; !f.IsZero() && !f.Equal(at) {
		e.Errorf("the first delivery was claimed at %v, but its duplicates say %v", f, at)
	}
	e.wantClaims(1)
	e.wantCounter("n", 1)
}

func duplicateWritesNothing[Tx any](e *env[Tx]) {
	e.apply("m-1", e.adds("n"))
	other := claim("m-1")
	other.Fingerprint = fingerprintOf("another payload")
	for range 2 {
		got, err := e.settle([]yekbar.Claim{other}, e.adds("n"))
		if err != nil {
			e.Fatalf("a duplicate with another fingerprint returned error %v, want none: the consumer compares fingerprints, not the store", err)
		}
		if got[0].Fresh || !bytes.Equal(got[0].Fingerprint, fingerprintOf("m-1")) {
			e.Errorf("a duplicate with another fingerprint returned %s, want a duplicate with the stored fingerprint %x", answer(got, nil), fingerprintOf("m-1"))
		}
	}
	e.wantClaims(1)
	e.wantCounter("n", 1)
}

func identities[Tx any](e *env[Tx]) {
	long := strings.Repeat("x", 511)
	ids := []string{
		"Order-A1", "order-a1", "ORDER-A1", "order-a1 ", " order-a1", "order-a1  ", "order-a1\t", "order-a1\n",
		"\u00e9", "e\u0301", "e", "E", "\u00c9", "\u00df", "ss", "\u00e6", "ae", "i", "\u0131", "I", "\u0130",
		"\uff21", "A", "a", "\u200b", "a\u200b", "\ufeffa", "\u202ea", "\U0001f600", "\U0001f601", "\ufffd",
		"1", "01", "1.0", "1e0", "0x1", "1e3", "1000", "+1", "'", "''", "\"", "\\", "\\\\", "%", "_", "$1", "?", ":a", "--", "/*", "NULL", "null", "true",
		long + "a", long + "b", long + "A", long, strings.Repeat("\u00e9", 256),
		"https://shop.example/orders 17", "sha256:" + strings.Repeat("0", 64),
		"\x01", "\x7f", "a\x01", "a\r\n", "a;b", "a,b", "{a,b}", "a|b",
	}
	for i, id := range ids {
		if !e.apply(id, e.adds("n")) {
			e.Errorf("the new ID %q (%d bytes) was treated as equal to one of the %d IDs before it", id, len(id), i)
		}
	}
	for _, id := range ids {
		if e.apply(id, e.adds("n")) {
			e.Errorf("the second delivery of ID %q (%d bytes) was applied again, want a duplicate", id, len(id))
		}
	}
	e.wantClaims(len(ids))
	e.wantCounter("n", len(ids))
}

func consumers[Tx any](e *env[Tx]) {
	names := []string{"inventory", "Inventory", "inventory ", "billing", "b", "b m"}
	for _, fresh := range []bool{true, false} {
		for _, name := range names {
			for _, id := range []string{"m-1", "m m-1"} {
				c := claim(id)
				c.Consumer = name
				got, err := e.settle([]yekbar.Claim{c}, e.adds("n"))
				if err != nil {
					e.Fatalf("Attempt for message %q of consumer %q returned error %v, want none", id, name, err)
				}
				if got[0].Fresh != fresh {
					e.Errorf("message %q of consumer %q: Fresh is %v, want %v", id, name, got[0].Fresh, fresh)
				}
			}
		}
	}
	e.wantClaims(2 * len(names))
	e.wantCounter("n", 2*len(names))
}

func fingerprints[Tx any](e *env[Tx]) {
	all := make([]byte, 64)
	for i := range all {
		all[i] = byte(i * 37)
	}
	for name, f := range map[string][]byte{
		"usual": fingerprintOf("m"), "none": nil, "zeros": make([]byte, 17), "ones": bytes.Repeat([]byte{0xff}, 17),
		"trailing-zero": append(bytes.Repeat([]byte{'a'}, 16), 0), "trailing-space": append(bytes.Repeat([]byte{'a'}, 16), ' '), "long": all,
	} {
		c := claim(name)
		c.Fingerprint = f
		for _, fresh := range []bool{true, false} {
			got, err := e.settle([]yekbar.Claim{c}, e.adds("n"))
			if err != nil {
				e.Fatalf("Attempt with the fingerprint %x (%s) returned error %v, want none", f, name, err)
			}
			if got[0].Fresh != fresh {
				e.Errorf("a message with the fingerprint %x (%s): Fresh is %v, want %v", f, name, got[0].Fresh, fresh)
			}
			if !fresh && !bytes.Equal(got[0].Fingerprint, f) {
				e.Errorf("the stored fingerprint %x (%s) came back as %x", f, name, got[0].Fingerprint)
			}
		}
	}
}

func results[Tx any](e *env[Tx]) {
	all := make([]byte, 70_000)
	for i := range all {
		all[i] = byte(i)
	}
	for name, want := range map[string][]byte{
		"text": []byte(`{"ok":true}`), "bytes": all, "empty": {}, "zero": {0}, "not-utf8": {0xff, 0xfe}, "space": []byte("a "),
	} {
		c := claim(name)
		got, err := e.settle([]yekbar.Claim{c}, func(ctx context.Context, tx Tx, _ []int) error {
			s, err := e.Store.Bind(tx)
			if err != nil {
				return err
			}
			return s.SetResult(ctx, c, want)
		})
		if err != nil || !got[0].Fresh {
			e.Fatalf("a new message that stores a result (%s) returned %s, want a fresh claim", name, answer(got, err))
		}
		other := c
		other.Consumer = "other"
		for _, c := range []yekbar.Claim{c, other} {
			for range 2 {
				if got, err = e.settle([]yekbar.Claim{c}, e.adds("n")); err != nil {
					e.Fatalf("a later delivery of a message with a result (%s) returned error %v, want none", name, err)
				}
			}
			if c.Consumer == "other" {
				want = nil
			}
			if !bytes.Equal(got[0].Result, want) {
				e.Errorf("the result (%s) of consumer %q came back as %d bytes %.40x, want %d bytes %.40x", name, c.Consumer, len(got[0].Result), got[0].Result, len(want), want)
			}
		}
	}

	failed := claim("failed")
	_, err := e.settle([]yekbar.Claim{failed}, func(ctx context.Context, tx Tx, _ []int) error {
		s, err := e.Store.Bind(tx)
		if err != nil {
			return err
		}
		if err := s.SetResult(ctx, failed, []byte("of a failed attempt")); err != nil {
			return err
		}
		return errBusiness
	})
	e.wantError(err, errBusiness)
	for _, fresh := range []bool{true, false} {
		got, err := e.settle([]yekbar.Claim{failed}, e.adds("n"))
		if err != nil || got[0].Fresh != fresh || len(got[0].Result) != 0 {
			e.Errorf("after a failed attempt that stored a result, a delivery returned %s; want Fresh %v and no result", answer(got, err), fresh)
		}
	}
}
