package mqttbroker

import (
	"testing"

	"github.com/eclipse/paho.golang/packets"
)

// mochi-mqtt sends no user properties to a client that declines problem information. Its messages
// would have no IDs.
func TestASourceDeclinesNoProblemInformation(t *testing.T) {
	t.Parallel()
	f := startFake(t, func(_ *client, got, _ *packets.ControlPacket) {
		connect, ok := got.Content.(*packets.Connect)
		if !ok {
			return
		}
		if wanted := connect.Properties.RequestProblemInfo; wanted != nil && *wanted == 0 {
			t.Error("the source declines problem information")
		}
	})
	f.newSource(f.config(&log{}))
}

// mochi-mqtt refuses a request with the packet identifier of a message that waits in the session.
func TestASourceStartsAlthoughIdentifiersAreInUse(t *testing.T) {
	t.Parallel()
	f := startFake(t, func(_ *client, _, answer *packets.ControlPacket) {
		if a, ok := answer.Content.(*packets.Suback); ok && a.PacketID <= 10 {
			a.Reasons[0] = packets.SubackPacketIdentifierinuse
		}
	})
	f.newSource(f.config(&log{}))
}
