package pricing_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/yekbar-go/yekbar"
	pb "github.com/yekbar-go/yekbar/examples/moving/pricing"
	"github.com/yekbar-go/yekbar/protoyekbar"
	"github.com/yekbar-go/yekbar/push"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/memstore"
)

// The code for protobuf in docs/consume/more-handlers.md. It is here because it needs a generated type.
func TestAProtobufMessageTakesEffectOnce(t *testing.T) {
	var cents atomic.Int64
	setPrice := func(_ context.Context, _ *memstore.Tx, _ *yekbar.Message, e *pb.PriceChanged) error {
		cents.Add(e.GetCents())
		return nil
	}
	payload, err := proto.Marshal(&pb.PriceChanged{Id: "price-1", Sku: "tea", Cents: 450})
	if err != nil {
		t.Fatal(err)
	}

	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	deliverTwice := func(ctx context.Context, s *push.Source) error {
		for range 2 {
			if err := s.Handle(ctx, push.Item{Message: &yekbar.Message{Payload: payload}}); err != nil {
				return err
			}
		}
		stop()
		return nil
	}

	app := service.New(memstore.New())
	source := app.Source(push.New(push.Config{Subscription: "prices", Loop: deliverTwice}))
	app.Consume("prices", source, protoyekbar.Handler(setPrice), yekbar.Config{
		ID:          protoyekbar.Field((*pb.PriceChanged).GetId).ID, // unless a header has the ID
		Fingerprint: protoyekbar.Fingerprint(),
	})
	if err := app.Run(ctx); err != nil || cents.Load() != 450 {
		t.Errorf("got %d cents, %v; want 450", cents.Load(), err)
	}
}
