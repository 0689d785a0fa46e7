package outbox_test

import (
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/outbox"
)

func TestBackoffTriesMustAgreeWithMaxAttempts(t *testing.T) {
	c := outbox.RelayConfig{Backoff: yekbar.Backoff{Tries: 3}}
	if err := c.Validate(); err == nil || !strings.Contains(err.Error(), "MaxAttempts") {
		t.Errorf("the error is %v; want one that names MaxAttempts", err)
	}

	c.MaxAttempts = 3
	if err := c.Validate(); err != nil {
		t.Error(err)
	}
}
