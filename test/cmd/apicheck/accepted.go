package main

import "strings"

// accepted has changes that apidiff calls incompatible although they break no
// program. The key is the beginning of apicheck's line, the value the reason.
var accepted = map[string]string{
	"github.com/yekbar-go/yekbar/store/schema: Version: value changed from ": "it is the version of this release's tables, and grows with each migration",
}

func isAccepted(line string) bool {
	for begin := range accepted {
		if strings.HasPrefix(line, begin) {
			return true
		}
	}
	return false
}

// releasedLeaks are the signatures with an internal type that f734c3b5 has. They must stay,
// because they are released. Add none.
var releasedLeaks = []leak{
	{"store/memstore.Store.ChangeSettings", "settings.ChangeFunc"},
	{"store/memstore.Store.Eraser", "erasure.Eraser"},
	{"store/memstore.Store.ReadSettings", "settings.Settings"},
	{"store/memstore.Store.RenewLease", "abilities.Lease"},
	{"store/memstore.Store.Trail", "trail.Reader"},
	{"store/sqlstore.Store.ChangeSettings", "settings.ChangeFunc"},
	{"store/sqlstore.Store.Eraser", "erasure.Eraser"},
	{"store/sqlstore.Store.ReadSettings", "settings.Settings"},
	{"store/sqlstore.Store.RenewLease", "abilities.Lease"},
	{"store/sqlstore.Store.Trail", "trail.Reader"},
}
