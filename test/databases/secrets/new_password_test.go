package secrets_test

import (
	"context"
	"encoding/base64"
	"slices"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/webhook"
)

// The database remembers a publisher's addresses and a source's queues. A new password must change
// neither, or the next start would be refused.
func TestANewPasswordIsAHarmlessChange(t *testing.T) {
	t.Parallel()
	server := servers.NATS(t)
	stream := servers.UniqueName("orders")

	remembered := func(password string) []string {
		ctx := t.Context()
		nats := strings.Replace(server, "://", "://shop:"+password+"@", 1)
		secret := "whsec_" + base64.StdEncoding.EncodeToString([]byte(strings.Repeat(password, 6)))

		source := must.Get(natsbroker.OpenSource(ctx, nats+"/"+stream+"/inventory?ensure=true&stream_subjects="+stream))
		toNATS := must.Get(natsbroker.OpenPublisher(ctx, nats))
		toPartner := must.Get(webhook.OpenPublisher(ctx, "http://127.0.0.1:1/hooks?secret="+secret))
		t.Cleanup(func() {
			ctx := context.WithoutCancel(ctx)
			must.Succeed(t, source.Close(ctx), toNATS.Close(ctx), toPartner.Close(ctx))
		})

		return slices.Concat(
			[]string{source.Capabilities().Subscription},
			any(source).(broker.Distinct).QueueIDs(),
			any(toNATS).(broker.Addressed).Addresses(),
			any(toPartner).(broker.Addressed).Addresses(),
		)
	}

	if before, after := remembered("first"), remembered("other"); !slices.Equal(before, after) {
		t.Errorf("the names were %q, and are now %q", before, after)
	}
}
