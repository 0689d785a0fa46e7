package warning

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func TestValuesMakeNoNewCause(t *testing.T) {
	var c Causes
	for _, same := range [][]error{
		{fmt.Errorf("lease: %w", syscall.ECONNREFUSED), fmt.Errorf("read: %w", syscall.ECONNREFUSED)},
		{errors.New(`message "a": read 127.0.0.1:40001 for 1.5s`), errors.New(`message "b \"c": read 127.0.0.1:40002 for 503ms`)},
		{errors.New("status 503"), errors.New("status 503")},
		{errors.New("status 401"), errors.New("status 503")},
	} {
		if !c.IsNew(same[0]) || c.IsNew(same[1]) {
			t.Errorf("want only the first to be new: %q", same)
		}
	}
}

func TestEndlessCausesAreLoggedSlowly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c Causes
		logged := 0
		for i := range 200 {
			if c.IsNew(errors.New(strings.Repeat("x", i))) {
				logged++
			}
			<-time.After(time.Second)
		}
		if logged != manyCauses+3 {
			t.Errorf("%d were logged, want %d", logged, manyCauses+3)
		}
	})
}

func TestAWarningIsLoggedAgainForAnotherError(t *testing.T) {
	var s Set
	var out strings.Builder
	for _, text := range []string{"refused", "refused", "denied", "refused"} {
		s.Raise(slog.New(slog.NewTextHandler(&out, nil)), Warning{"it fails", "repair it"}, "error", errors.New(text))
	}
	if strings.Count(out.String(), "\n") != 2 {
		t.Errorf("want one line for each cause:\n%s", &out)
	}
}
