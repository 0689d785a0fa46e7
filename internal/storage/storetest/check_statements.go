package storetest

import (
	"errors"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
)

func statementChecks[Tx any]() []check[Tx] {
	return []check[Tx]{
		{name: "statements: a message is applied once, and a duplicate changes nothing", run: statementsOnce[Tx], single: true},
		{name: "statements: a batch applies its new messages only", run: statementsBatch[Tx]},
		{name: "statements: a failed attempt stores nothing", run: statementsFail[Tx], single: true},
		{name: "statements: a delivery waits for a copy in flight", run: statementsInFlight[Tx]},
	}
}

func (e *env[Tx]) statements() storage.StatementStore {
	e.Helper()
	s, ok := yekbar.Find[storage.StatementStore](e.Store)
	if !ok {
		e.lacks("storage.StatementStore")
	}
	if e.Instance.Statements == nil {
		e.Fatal("storetest: a StatementStore needs Instance.Statements")
	}
	return s
}

// send calls AttemptStatements with retry. ss has the statements of each message.
func (e *env[Tx]) send(s storage.StatementStore, cs []yekbar.Claim, ss ...[]yekbar.Statement) ([]yekbar.Claimed, error) {
	return retry(e.ctx, func() ([]yekbar.Claimed, error) { return s.AttemptStatements(e.ctx, cs, ss) })
}

// atLeast makes a statement fail if it changes fewer rows.
func atLeast(rows int, s yekbar.Statement) yekbar.Statement {
	s.MinRows = rows
	return s
}

func statementsOnce[Tx any](e *env[Tx]) {
	s, texts := e.statements(), e.Instance.Statements
	for _, fresh := range []bool{true, false, false} {
		got, err := e.send(s, claimsOf("m-1"), []yekbar.Statement{texts.Add("n", 2), atLeast(1, texts.Update("n", 3)), texts.Update("nobody", 1)})
		if err != nil || len(got) != 1 || got[0].Fresh != fresh {
			e.Fatalf("a delivery returned %s, want Fresh %v", answer(got, err), fresh)
		}
		if !fresh && (got[0].State != yekbar.StateApplied || string(got[0].Fingerprint) != string(fingerprintOf("m-1")) || got[0].At.IsZero()) {
			e.Errorf("a later delivery returned %s, want a duplicate in state %q with the stored fingerprint and time", answer(got, nil), yekbar.StateApplied)
		}
		e.wantClaims(1)
		e.wantCounter("n", 5)
	}
	// The statements of a duplicate are not executed, or are rolled back. So it
	// does not matter if they would fail the second time.
	if got, err := e.send(s, claimsOf("m-2"), []yekbar.Statement{texts.Insert("made")}); err != nil || !got[0].Fresh {
		e.Fatalf("a new message with an INSERT returned %s, want a fresh claim", answer(got, err))
	}
	if got, err := e.send(s, claimsOf("m-2"), []yekbar.Statement{texts.Insert("made")}); err != nil || got[0].Fresh {
		e.Errorf("a duplicate whose INSERT would violate a key returned %s, want a duplicate", answer(got, err))
	}
	if got, err := e.send(s, claimsOf("m-2"), []yekbar.Statement{atLeast(1, texts.Update("nobody", 1))}); err != nil || got[0].Fresh {
		e.Errorf("a duplicate whose statement would change too few rows returned %s, want a duplicate", answer(got, err))
	}
	if got, err := e.send(s, claimsOf("m-3"), nil); err != nil || !got[0].Fresh {
		e.Errorf("a new message without statements returned %s, want a fresh claim", answer(got, err))
	}
	if e.apply("m-1", e.adds("n")) || e.apply("m-3", e.adds("n")) {
		e.Error("a message that statements had applied was applied again by a handler")
	}
	e.apply("m-4", e.adds("n"))
	if got, err := e.send(s, claimsOf("m-4"), []yekbar.Statement{texts.Add("n", 1)}); err != nil || got[0].Fresh {
		e.Errorf("a message that a handler had applied was sent again with statements and returned %s, want a duplicate", answer(got, err))
	}
	e.wantClaims(4)
	e.wantCounter("n", 6)
}

func statementsBatch[Tx any](e *env[Tx]) {
	s, texts := e.statements(), e.Instance.Statements
	ids := []string{"a", "b", "c", "d"}
	e.apply("b", e.adds("n"))
	e.apply("d", e.adds("n"))
	for _, again := range []bool{false, true} {
		var ss [][]yekbar.Statement
		for i, id := range ids {
			ss = append(ss, []yekbar.Statement{texts.Add("of-"+id, 1), texts.Add("n", 10*(i+1))})
		}
		got, err := e.send(s, claimsOf(ids...), ss...)
		if err != nil {
			e.Fatalf("a batch of statements returned error %v, want none", err)
		}
		for i, c := range got {
			if want := !again && i%2 == 0; c.Fresh != want {
				e.Errorf("message %q of a batch of statements: Fresh is %v, want %v", ids[i], c.Fresh, want)
			}
		}
	}
	e.wantClaims(4)
	e.wantCounter("n", 2+10+30)
	for i, id := range ids {
		e.wantCounter("of-"+id, 1-i%2)
	}
	_, err := e.send(s, claimsOf("e", "f"), []yekbar.Statement{texts.Add("of-e", 1)}, []yekbar.Statement{atLeast(1, texts.Update("nobody", 1))})
	if _, ok := errors.AsType[*yekbar.RowsError](err); !ok {
		e.Errorf("a batch with a statement that changed too few rows returned error %v, want a *RowsError", err)
	}
	e.wantClaims(4)
	e.wantCounter("of-e", 0)
}

func statementsFail[Tx any](e *env[Tx]) {
	s, texts := e.statements(), e.Instance.Statements
	e.apply("m-0", e.adds("n"))
	_, err := e.send(s, claimsOf("m-1"), []yekbar.Statement{texts.Add("n", 1), atLeast(1, texts.Update("nobody", 1)), texts.Add("n", 1)})
	if rows, ok := errors.AsType[*yekbar.RowsError](err); !ok {
		e.Errorf("a statement that changed too few rows returned error %v, want a *RowsError", err)
	} else if rows.Index != 1 || rows.MinRows != 1 || rows.Rows > 0 {
		e.Errorf("a statement that changed too few rows returned %+v, want Index 1, MinRows 1 and Rows 0 or -1", rows)
	}
	e.wantNot(err, otherCauses...)
	e.wantClaims(1)
	e.wantCounter("n", 1)

	got, err := e.send(s, claimsOf("m-1"), []yekbar.Statement{texts.Add("n", 1), texts.Insert("n")})
	if err == nil {
		e.Errorf("a statement with a unique violation returned %s, want an error", answer(got, nil))
	}
	e.wantNot(err, otherCauses...)
	e.wantClaims(1)
	e.wantCounter("n", 1)

	got, err = e.send(s, claimsOf("m-1"), []yekbar.Statement{{SQL: "storetest: no statement"}})
	if err == nil {
		e.Errorf("a statement that is not SQL returned %s, want an error", answer(got, nil))
	}
	e.wantClaims(1)
	got, err = e.send(s, claimsOf("m-1"), []yekbar.Statement{texts.Add("n", 1)})
	if err != nil || !got[0].Fresh {
		e.Errorf("after failed attempts the next delivery returned %s, want a fresh claim", answer(got, err))
	}
	e.wantCounter("n", 2)
}

func statementsInFlight[Tx any](e *env[Tx]) {
	s, texts := e.statements(), e.Instance.Statements
	for _, commit := range []bool{true, false} {
		id := map[bool]string{true: "m-1", false: "m-2"}[commit]
		first := e.startInFlight(id, "first-"+id)
		second := e.start(func() ([]yekbar.Claimed, error) {
			return e.send(s, claimsOf(id), []yekbar.Statement{texts.Add("second-"+id, 1)})
		})
		e.blocked(second)
		want := 1
		if commit {
			first.release <- nil
			want = 0
		} else {
			first.release <- errBusiness
		}
		e.await(first.running, "the first delivery") // its counter shows whether it was applied
		e.await(second, "the waiting delivery")
		if second.err != nil || second.fresh() == commit {
			e.Errorf("a delivery that waited for a copy in flight (which committed: %v) returned %s, want Fresh %v", commit, second.answer(), !commit)
		}
		e.wantCounter("first-"+id, 1-want)
		e.wantCounter("second-"+id, want)
	}
	e.wantClaims(2)
}
