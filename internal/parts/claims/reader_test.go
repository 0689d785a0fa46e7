package claims

import (
	"context"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// replacedClaim has the claim of an ignored message at the first read. Before the second one,
// another worker has replaced it with that of the wanted message.
type replacedClaim struct {
	storage.Backend
	Consumer
}

func (replacedClaim) Claim(context.Context, string, string) (yekbar.Claimed, error) {
	return yekbar.Claimed{State: yekbar.StateApplied, Result: []byte(messageids.Ignored)}, nil
}

func (replacedClaim) FindClaim(context.Context, *yekbar.Message) (yekbar.Claimed, error) {
	return yekbar.Claimed{State: yekbar.StateDead}, nil
}

// The fingerprint of the ignored message would make a copy of the wanted one a conflict.
func TestAClaimThatIsReplacedBetweenTwoReads(t *testing.T) {
	r := Reader{store: replacedClaim{}, finder: replacedClaim{}, limit: context.WithCancel}
	c, known, err := r.FindOf(t.Context(), "", nil)
	if err != nil || !known || c.State != yekbar.StateDead {
		t.Errorf("FindOf returns %+v, %v, %v; want the new claim", c, known, err)
	}
}
