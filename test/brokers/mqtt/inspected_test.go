package mqtt_test

import (
	"context"
	"time"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/mqttbroker"
)

// inspected is a source's URL, as the program gives it to package doctor.
type inspected string

func (u inspected) Open(ctx context.Context) (broker.Source, error) {
	return mqttbroker.InspectSource(ctx, string(u))
}

func (inspected) Redelivery(_ context.Context, s broker.Source) (time.Duration, error) {
	return s.Capabilities().Redelivery, nil
}

func (inspected) String() string                                { return "MQTT" }
func (inspected) CannotRewind() string                          { return "it keeps no acknowledged messages" }
func (inspected) Listens() bool                                 { return false }
func (inspected) SenderRetries() (usual, longest time.Duration) { return 0, 0 }
