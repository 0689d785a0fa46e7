package doctor

import "testing"

func TestStandbysAreCounted(t *testing.T) {
	db2, db3, catchingUp := replica{"db2", true, true}, replica{"DB3", true, true}, replica{"db3", true, false}
	for _, c := range []struct {
		setting  string
		replicas []replica
		want     Level
	}{
		{"", nil, OK},
		{"", []replica{{"cdc", false, true}}, OK},
		{"", []replica{db2}, Warning},
		{"db2, db3", []replica{db3}, OK},
		{"db4", []replica{db2}, Problem},
		{"2", []replica{{"2", true, true}}, OK},
		{"*", []replica{db2}, OK},
		{"ANY 2 (db2, db3)", []replica{db2}, Problem},
		{"ANY 2 (db2, db3)", []replica{db2, catchingUp}, Problem},
		{"ANY 2 (db2, db3)", []replica{db2, {"backup", true, true}}, Problem},
		{"ANY 2 (db2, db3)", []replica{db2, db3}, OK},
		{"first 2(db2,db3)", []replica{db2}, Problem},
		{" 2 (*)", []replica{db2}, Problem},
		{"2 (*)", []replica{db2, db3}, OK},
		{`FIRST 1 ("a, ""b"" (c)", "any")`, []replica{{`a, "b" (c)`, true, true}}, OK},
	} {
		e := &examination{}
		e.judgeReplication(c.setting, "on", c.replicas)
		if got := e.findings.Worst(); got != c.want {
			t.Errorf("%q with %v: %s, want %s: %v", c.setting, c.replicas, got, c.want, e.findings)
		}
	}
}
