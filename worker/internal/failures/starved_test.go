package failures

import (
	"errors"
	"strconv"
	"testing"
	"testing/synctest"
	"time"
)

func TestStarvedMessagesShowOnlyWhileTheyMakeNoProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s Starved
		lost := errors.New("lost at SELECT")
		want := func(problem bool, when string) {
			t.Helper()
			if err := s.Problem(); errors.Is(err, lost) != problem {
				t.Errorf("%s, the problem is %v", when, err)
			}
		}

		for i := range 100 {
			s.Add(strconv.Itoa(i), lost, time.Second)
			want(false, "while messages win in the end")
			s.End(strconv.Itoa(i))
		}

		for range starvedTimes {
			s.Add("a", lost, time.Second)
			s.End("another")
		}
		want(true, "when one message always loses")
		s.End("a")
		want(false, "when it is applied")

		for i := range starvedInARow {
			s.Add(strconv.Itoa(i), lost, time.Hour)
		}
		<-time.After(time.Hour)
		want(true, "while all messages wait for their next try")
		<-time.After(2 * starvedGrace)
		want(false, "when another worker has taken them")
	})
}
