package mqttbroker

import (
	"context"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/eclipse/paho.golang/packets"
)

func TestASilentServerIsLeft(t *testing.T) {
	for name, c := range map[string]struct {
		option  string
		granted uint16 // the server's keep-alive
		want    time.Duration
	}{
		"default":                     {granted: 30, want: 10 * time.Second},
		"the user's setting":          {option: "&keep_alive=30s", granted: 30, want: 30 * time.Second},
		"the server needs no pings":   {granted: 0, want: 10 * time.Second},
		"the server needs more pings": {granted: 4, want: 4 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				_, source, err := parseSourceURL("mqtt://127.0.0.1/orders?client_id=a" + c.option)
				if err != nil {
					t.Fatal(err)
				}
				source = source.withDefaults()
				config, err := source.clientConfig("a", newSession(), nil)
				if err != nil {
					t.Fatal(err)
				}

				conn, server := net.Pipe()
				defer conn.Close()
				go func() { _, _ = io.Copy(io.Discard, server) }()

				began := time.Now()
				err = config.PingHandler.Run(t.Context(), conn, c.granted)
				if took := time.Since(began); err == nil || took != c.want {
					t.Errorf("the pings ended after %v with %v, want an error after %v", took, err, c.want)
				}
			})
		})
	}
}

// A login that the source has given up reaches the server late, and takes the session.
func TestTakenOverByItsOwnLateLogin(t *testing.T) {
	t.Parallel()
	var latest atomic.Pointer[client]
	f := startFake(t, func(c *client, got, _ *packets.ControlPacket) {
		if got.Type == packets.CONNECT {
			latest.Store(c)
		}
	})
	s := f.newSource(f.config(new(log)))
	s.session.noteConnectError(context.DeadlineExceeded)

	first := latest.Load()
	end := packets.NewControlPacket(packets.DISCONNECT)
	end.Content.(*packets.Disconnect).ReasonCode = codeTakenOver
	first.send(end)
	eventually(t, "a new connection", func() bool { return latest.Load() != first })
}
