package vitess

import "testing"

func TestRecognise(t *testing.T) {
	for answers, want := range map[[2]string]bool{
		{"8.4.6-Vitess", ""}:       true,
		{"8.0.23-PlanetScale", ""}: true,
		{"8.0.40", "Version: 24.0.4 (Git revision  branch '') built on  by @ using go1.26.8 linux/amd64"}: true,
		{"8.4.2", "MySQL Community Server - GPL"}:                                                         false,
		{"8.0.36-28", "Percona Server (GPL), Release 28, Revision 4"}:                                     false,
	} {
		if got := Recognise(answers[0], answers[1], "a-vitess") != nil; got != want {
			t.Errorf("%q is Vitess: %v", answers, got)
		}
	}
}

func TestParseTarget(t *testing.T) {
	for _, test := range []struct {
		database, want   string
		partial, replica bool
	}{
		{"@primary", "", false, false}, {"shop", "shop", false, false}, {"shop:0", "shop:0", false, false}, {"shop/-", "shop:-", false, false},
		{"shop:-80", "shop:-80", true, false}, {"shop/80-@PRIMARY|zone1-100", "shop:80-", true, false},
		{"shop[2a]", "shop:[2a]", true, false}, {"shop@replica", "shop", false, true},
	} {
		if got := ParseTarget(test.database); got.String() != test.want || got.Partial() != test.partial || got.Replica != test.replica {
			t.Errorf("%q is %#v", test.database, got)
		}
	}
}
