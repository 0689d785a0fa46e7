package coretest

import (
	"errors"
	"testing"

	"github.com/yekbar-go/yekbar"
)

func TestMarkedErrors(t *testing.T) {
	if yekbar.Permanent(nil) != nil || yekbar.RetryAfter(nil, 1) != nil || yekbar.IsPermanent(nil) || yekbar.CountsAsAttempt(nil) {
		t.Error("nil became an error")
	}
	mine := errors.New("later")
	err := yekbar.RetryAfter(mine, 42)
	if d, ok := yekbar.RetryPause(err); !ok || d != 42 || !errors.Is(err, mine) || err.Error() != "later" {
		t.Errorf("%v, %v, %v", d, ok, err)
	}
	if _, ok := yekbar.RetryPause(mine); ok {
		t.Error("an unmarked error has a pause")
	}
}
