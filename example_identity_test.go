package yekbar_test

import (
	"context"
	"fmt"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/store/memstore"
)

func ExampleFromJSON() {
	show := func(_ context.Context, _ *memstore.Tx, m *yekbar.Message) error {
		fmt.Println(m.Type, m.OrderingKey)
		return nil
	}
	config := yekbar.Config{
		ID:          yekbar.FromJSON("event.id").ID,
		Type:        yekbar.FromJSON("event.name"),
		OrderingKey: yekbar.FromJSON("prices.0.sku"),
		Fingerprint: yekbar.JSONFingerprint("event.try"),
	}
	consumer, err := yekbar.NewConsumer("prices", memstore.New(), show, config)
	if err != nil {
		panic(err)
	}
	for try := range 2 {
		payload := fmt.Appendf(nil, `{"event": {"id": 17, "name": "changed", "try": %d}, "prices": [{"sku": "tea"}]}`, try)
		result, err := consumer.Process(context.Background(), &yekbar.Message{Payload: payload})
		fmt.Println(result.Outcome, err)
	}
	// Output:
	// changed tea
	// applied <nil>
	// duplicate <nil>
}
