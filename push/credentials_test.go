package push_test

import (
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/push"
)

func TestTheRawCopyHasNoCredentials(t *testing.T) {
	attributes := map[string]string{"ce-specversion": "0.1", "Authorization": "Bearer opensesame", "shop": "berlin"}
	it := push.Decode(yekbar.Message{}, attributes, "7")

	if raw := string(it.Raw); it.Err == nil || strings.Contains(raw, "opensesame") || !strings.Contains(raw, "berlin") {
		t.Errorf("the raw copy is %q, and the error %v", raw, it.Err)
	}
}
