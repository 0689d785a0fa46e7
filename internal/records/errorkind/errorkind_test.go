package errorkind_test

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/records/errorkind"
	"github.com/yekbar-go/yekbar/internal/records/errortext"
	"github.com/yekbar-go/yekbar/internal/run/stack"
	"github.com/yekbar-go/yekbar/internal/storage/sqlscan"
	"github.com/yekbar-go/yekbar/internal/text/plain"
)

type driverError string

func (e driverError) Error() string    { return "ERROR: no" }
func (e driverError) SQLState() string { return string(e) }

func TestFactsComeFromTypesAndNeverFromWords(t *testing.T) {
	const place = "shop.reserve (stock.go:42)"
	goroutine := []byte("main.reserve()\n\t/shop/stock.go:42 +0x1\n")

	for _, c := range []struct {
		err  error
		want string
	}{
		{errors.New("no"), ""},
		{&yekbar.PanicError{Value: driverError("23505"), Stack: goroutine}, "panic at main.reserve (stock.go:42)"},
		{stack.WithPlace(yekbar.ErrTimeout, place), "timeout at " + place},
		{stack.WithPlace(yekbar.ErrTimeout, "Ann Lee (a.go:1)"), "timeout"},
		{context.DeadlineExceeded, "timeout"},
		{errors.Join(yekbar.ErrEnvironment, driverError("42P01")), "database-unfit 42P01"},
		{driverError("23505"), "database 23505"},
		{driverError("SMITH"), "database"},
		{driverError("4111111111111111"), "database"},
		{&yekbar.ConflictError{}, "conflict"},
		{&yekbar.IdentityError{}, "no-id"},
		{sql.ErrNoRows, "no-rows"},
		{&yekbar.RowsError{}, "too-few-rows"},
		{sqlscan.ErrOpenRows, "open-rows"},
		{json.Unmarshal([]byte("7"), new(string)), "unreadable"},
		{broker.ErrTooLarge, "too-large"},
		{broker.ErrUnroutable, "unroutable"},
		{broker.ErrOutage, "unavailable"},
		{&net.OpError{Op: "dial", Err: errors.New("refused")}, "network"},
		{errorkind.With(broker.ErrOutage, errorkind.HTTP, 503), "http 503"},
	} {
		stored := errortext.Stamped(fmt.Errorf("step: %w", c.err), nil, "v1")
		if got := errorkind.Stored(stored).String(); got != c.want {
			t.Errorf("%s has the facts %q, want %q", stored, got, c.want)
		}

		// An error with the same words, and even the stamp, has no facts.
		imitated := errortext.Stamped(errors.New(stored), nil, "")
		if got := errorkind.Stored(imitated).String(); got != "" || plain.Unstamped(imitated) != stored {
			t.Errorf("%s has the facts %q", imitated, got)
		}
	}
}

func TestErrorsOfEarlierReleasesHaveNoFactsAndKeepTheirCause(t *testing.T) {
	const text = "no customer ann (SQLSTATE 23505)"
	m := &yekbar.Message{Payload: []byte(`{"name": "ann"}`)}
	cause := errortext.Pattern(errortext.Stamped(fmt.Errorf("%.0w"+text, driverError("23505")), m, "v2"))

	earlier := text + ` [2026-12-31T09:14:32.000Z, data 20-17, release "v1"]`
	if errortext.Pattern(earlier) != cause {
		t.Errorf("the cause is %q, want %q", errortext.Pattern(earlier), cause)
	}
	for _, stored := range []string{text, earlier} {
		if got := errorkind.Stored(stored); got != (errorkind.Facts{}) {
			t.Errorf("%s has the facts %q", stored, got)
		}
	}
}

func TestTheLongestStampIsNeverCut(t *testing.T) {
	place := strings.Repeat("f", plain.MaxPlace-len(" (a.go:1)")) + " (a.go:1)"
	err := fmt.Errorf("%s: %w: %w", strings.Repeat("Q is "+strings.Repeat("z", 60)+" ", 200), yekbar.ErrEnvironment, driverError("42P01"))

	stored := errortext.Stamped(stack.WithPlace(err, place), &yekbar.Message{Payload: []byte(`"Q"`)}, strings.Repeat("\xff", 300))
	if errorkind.Stored(plain.Cut(stored)).Place != place || plain.Cut(stored) != stored {
		t.Errorf("the error has %d bytes, and is cut", len(stored))
	}
}
