package reports

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/sqlvalue"
)

// Any end of the column gives the last error, or says that it is too short.
func TestLastOfErrors(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	parts := []string{"a", `"`, `\`, ",", "[", "]", "ü", "\n", `","`}
	for range 2000 {
		all := make([]string, r.IntN(4))
		for i := range all {
			for range r.IntN(5) {
				all[i] += parts[r.IntN(len(parts))]
			}
		}
		column, want := []byte(sqlvalue.EncodeErrors(all)), all[max(len(all)-1, 0):]
		for i := range column {
			if got, ok := lastOfErrors(column[i:]); ok && !slices.Equal(got, want) || !ok && i == 0 {
				t.Fatalf("the end %s of %s gives %q, %v; want %q", column[i:], column, got, ok, want)
			}
		}
	}
}

func TestTheNextTailFitsTheErrorsOfAPage(t *testing.T) {
	for n := range longestTail {
		text := strings.Repeat(`a"`, n)
		column := []byte(sqlvalue.EncodeErrors([]string{"earlier", text}))
		tail := tailFor([]*storage.Head{{}, {HeldMessage: yekbar.HeldMessage{Errors: []string{text}}}})
		if tail < longestTail { // otherwise the whole column may be needed
			column = column[max(0, len(column)-tail):]
		}
		if got, ok := lastOfErrors(column); !ok || got[0] != text || tail > longestTail {
			t.Fatalf("a tail of %d bytes gives %q for an error of %d", tail, got, len(text))
		}
	}
}
