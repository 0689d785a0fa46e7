package erasure

import (
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
)

func TestAQueryMatchesItsMessageAndNoOther(t *testing.T) {
	long := strings.Repeat("x", 600)
	conflict := Trace{MessageID: messageids.Held(nil)}
	conflict.SetHeldAs(yekbar.ReasonConflict, []string{(&yekbar.ConflictError{Consumer: "c", MessageID: `eu|"42"`}).Error()})
	for _, c := range []struct {
		trace   Trace
		yes, no []string
	}{
		{Trace{MessageID: "42"}, []string{"42", " 42"}, []string{"", " ", "4", "/shop 42", "eu|42"}},
		{Trace{MessageID: "eu|/shop 42"}, []string{"42", "/shop 42", "eu|/shop 42"}, []string{" 42", "us|/shop 42", "/shop"}},
		{Trace{MessageID: "own", Source: "/shop", ID: "4 2"}, []string{"own", "4 2", "/shop 4 2"}, []string{"2"}},
		{Trace{MessageID: messageids.Key("", "/shop", long)}, []string{"/shop " + long}, []string{"/other " + long}},
		{conflict, []string{`"42"`, `eu|"42"`, conflict.MessageID}, []string{`us|"42"`, "c"}},
	} {
		for i, id := range append(c.yes, c.no...) {
			if got := (Query{ID: id}).Match(c.trace); got != (i < len(c.yes)) {
				t.Errorf("the ID %.20q matches %+v: %v", id, c.trace, got)
			}
		}
	}
}
