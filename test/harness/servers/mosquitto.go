package servers

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

// KindMosquitto is an MQTT 5 broker.
const KindMosquitto Kind = "Mosquitto"

func specMosquitto() spec {
	return spec{
		kind: KindMosquitto, variable: "YEKBAR_TEST_MOSQUITTO", example: "mqtt://127.0.0.1:1883",
		installed: func() error { _, err := findMosquitto(); return err },
		plan: func(_ context.Context, _ *folder, dir string, o Options) (plan, error) {
			return planMosquitto(dir, o, "")
		},
	}
}

func findMosquitto() (string, error) {
	// Debian installs it in /usr/sbin, which not every user has in PATH.
	if path, ok := find("mosquitto", "/usr/sbin", "/usr/local/sbin"); ok {
		return path, nil
	}
	return "", &MissingError{Kind: KindMosquitto, What: "no program mosquitto in PATH or /usr/sbin", Package: "mosquitto"}
}

// planMosquitto plans a server. listeners has the lines of further listeners.
//
// It has Mosquitto's own limits, as users have them: a session holds 1,000 messages, and the state
// is saved every 30 minutes. Only persistence is switched on, as Debian's package does.
func planMosquitto(dir string, o Options, listeners string) (plan, error) {
	if o.Language != "" || o.Fsync {
		return plan{}, errors.New("servers: Mosquitto has no languages and no fsync, so leave Options.Language and Fsync empty")
	}
	program, err := findMosquitto()
	if err != nil {
		return plan{}, err
	}
	port, err := FreePort()
	if err != nil {
		return plan{}, err
	}
	// It runs as the user of this process. The setting "user" lets it stay root.
	who := account{}
	home := filepath.Join(dir, "data")
	if err := who.mkdir(home); err != nil {
		return plan{}, err
	}
	settings := map[string]string{
		"user":                 "root",
		"allow_anonymous":      "true",
		"persistence":          "true",
		"persistence_location": home + "/",
		"log_dest":             "stderr",
	}
	maps.Copy(settings, o.Settings)
	var text strings.Builder
	fmt.Fprintf(&text, "listener %d 127.0.0.1\n", port)
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		fmt.Fprintf(&text, "%s %s\n", name, settings[name])
	}
	config := filepath.Join(home, "mosquitto.conf")
	if err := who.writeFile(config, text.String()+listeners); err != nil {
		return plan{}, err
	}
	address := fmt.Sprintf("127.0.0.1:%d", port)
	return plan{
		account: who, program: program, args: []string{"-c", config},
		url:         "mqtt://" + address,
		stop:        []stopStep{{syscall.SIGTERM, 10 * time.Second}},
		parentDeath: killSignal,
		ready:       func(ctx context.Context) error { return pingMosquitto(ctx, address) },
	}, nil
}

// connectMQTT is a CONNECT packet of MQTT 5 with a clean start and without a client ID.
const connectMQTT = "\x10\x0d\x00\x04MQTT\x05\x02\x00\x3c\x00\x00\x00"

func pingMosquitto(ctx context.Context, address string) error {
	conn, err := (&net.Dialer{Timeout: 2 * time.Second}).DialContext(ctx, "tcp", address)
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(2 * time.Second)); err != nil {
		return err
	}
	if _, err := io.WriteString(conn, connectMQTT); err != nil {
		return err
	}
	var ack [4]byte
	if _, err := io.ReadFull(conn, ack[:]); err != nil {
		return err
	}
	if ack[0] != 0x20 || ack[3] != 0 {
		return fmt.Errorf("Mosquitto answered CONNECT with %x, want an accepting CONNACK", ack)
	}
	return nil
}

// Mosquitto returns the URL of the shared server. Name topics, groups and client IDs with
// UniqueName, because all tests share them.
func Mosquitto(t testing.TB) string {
	t.Helper()
	return sharedFor(t, KindMosquitto)
}

// StartMosquitto starts a server for this test only. Stop and Restart save its
// state, and Kill loses it. The setting "persistence": "false" makes it save nothing.
func StartMosquitto(t testing.TB, o Options) *Server {
	t.Helper()
	return startFor(t, KindMosquitto, o)
}

// StartMosquittoTLS starts a server for this test only, and returns the URL of a listener
// that demands a client certificate.
func StartMosquittoTLS(t testing.TB, c Certificates) string {
	t.Helper()
	port, err := FreePort()
	need(t, err)
	listener := fmt.Sprintf("listener %d 127.0.0.1\ncafile %s\ncertfile %s\nkeyfile %s\nrequire_certificate true\n", port, c.CA, c.Server, c.ServerKey)
	startPlannedFor(t, KindMosquitto, func(_ context.Context, _ *folder, dir string) (plan, error) {
		return planMosquitto(dir, Options{}, listener)
	})
	return fmt.Sprintf("mqtts://127.0.0.1:%d", port)
}
