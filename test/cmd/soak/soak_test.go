package main

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestLedgerFindsPlantedFaults(t *testing.T) {
	right := []step{accepted, published, reserved, charged, paid}
	for name, test := range map[string]struct {
		order order
		steps []step
		want  string // in the error; "": no error
	}{
		"right":             {order{}, right, ""},
		"published twice":   {order{}, append(right, published), ""},
		"imported":          {order{Imported: true}, []step{reserved}, ""},
		"dead poison":       {order{Poison: true}, []step{dead, dead}, ""},
		"never accepted":    {order{}, nil, "lost"},
		"never paid":        {order{}, right[:4], "lost"},
		"paid, not charged": {order{}, []step{accepted, reserved, paid}, "lost"},
		"lost culprit":      {order{Imported: true, Culprit: true}, []step{published}, "lost"},
		"accepted twice":    {order{}, append(right, accepted), "doubled"},
		"reserved twice":    {order{}, append(right, reserved), "doubled"},
		"charged twice":     {order{}, append(right, charged), "doubled"},
		"paid twice":        {order{}, append(right, paid), "doubled"},
		"good, but dead":    {order{}, append(right, dead), "dead letters"},
		"poison, not dead":  {order{Poison: true}, []step{published}, "dead letters"},
	} {
		var l ledger
		l.note(l.add(order{Imported: true}).Number, reserved, time.Now(), "")
		o := l.add(test.order)
		for _, s := range test.steps {
			l.note(o.Number, s, time.Now(), "")
		}
		err := report{{audit: l.audit()}}.err()
		if (err == nil) != (test.want == "") || err != nil && !(strings.Contains(err.Error(), test.want) && strings.HasSuffix(err.Error(), "[2]")) {
			t.Errorf("%s: the error is %v, want %q for order 2", name, err, test.want)
		}
	}
}

func TestLedgerFindsAnUnreadableDeadLetter(t *testing.T) {
	var l ledger
	l.note(numberIn([]byte("no order")), dead, time.Now(), "")
	if l.audit().err() == nil {
		t.Error("the audit has no error, want one")
	}
}

func TestProviderCountsCharges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, test := range []struct {
			noKeys    bool
			secondKey string
			want      int
		}{{false, "a", 1}, {false, "b", 2}, {true, "a", 2}} {
			p := &provider{ledger: &ledger{}, noKeys: test.noKeys}
			p.ledger.add(order{})
			for _, key := range []string{"a", test.secondKey} {
				r := httptest.NewRequest(http.MethodPost, "/", strings.NewReader(`{"Number":1}`))
				r.Header.Set("Idempotency-Key", key)
				p.ServeHTTP(httptest.NewRecorder(), r)
			}
			if got := p.ledger.after(0)[0].count[charged]; got != test.want {
				t.Errorf("%+v: the ledger has %d charges", test, got)
			}
		}
	})
}

func TestTimeToRecover(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	imported := func(from, to int64, culprit bool) entry {
		e := entry{order: order{Imported: true, Culprit: culprit}}
		e.first[sent], e.first[reserved], e.count[reserved] = at(from), at(to), 1
		return e
	}
	orders := []entry{imported(1, 44, false), imported(42, 47, false), imported(50, 51, false), imported(0, 90, true)}
	for k, want := range map[kind]float64{partial: 43, outage: 7} {
		if r := measure(phase{kind: k}, orders, at(0), at(40)); r.recovery != want || r.late != 2 {
			t.Errorf("kind %d: recovery is %v s with %d late orders, want %v s and 2", k, r.recovery, r.late, want)
		}
	}
}

func TestWaitingOutAFaultIsMarked(t *testing.T) {
	for recovery, want := range map[float64]string{50: "50.0", 76: "76.0+"} {
		if got := (result{phase: phase{kind: partial}, lasted: 75, recovery: recovery}).seconds(); got != want {
			t.Errorf("the report shows %s, want %s", got, want)
		}
	}
}

func TestWrongFlagsStartNothing(t *testing.T) {
	for args, want := range map[string]string{
		"--phases kill,kil": `"kil"`, "--rate 0": "--rate", "--rate 26": "--rate", "--parallel 0": "--parallel", "--fast": "-fast", "kill": `"kill"`,
	} {
		var out strings.Builder
		if status := run(strings.Fields(args), &out, &out); status != exitUsage || !strings.Contains(out.String(), want) {
			t.Errorf("%s: status %d and %q, want %d and %s", args, status, &out, exitUsage, want)
		}
	}
}
