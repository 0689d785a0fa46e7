package servers

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// natsModule is the server's module, and its main package. A tool line in go.mod sets the
// version.
const natsModule = "github.com/nats-io/nats-server/v2"

func specNATS() spec {
	return spec{
		kind: KindNATS, variable: "YEKBAR_TEST_NATS", example: "nats://127.0.0.1:4222",
		installed: func() error { _, err := findGo(); return err },
		plan:      planNATS,
	}
}

// NATS returns the URL of the shared server with JetStream. Name streams and subjects with
// UniqueName, because all tests share them.
func NATS(t testing.TB) string {
	t.Helper()
	return sharedFor(t, KindNATS)
}

// StartNATS starts a server for this test only.
func StartNATS(t testing.TB, o Options) *Server {
	t.Helper()
	return startFor(t, KindNATS, o)
}

// StartNATSTLS starts a server for this test only that demands a client certificate, and
// returns its URL. With handshakeFirst, its connections begin with TLS.
func StartNATSTLS(t testing.TB, c Certificates, handshakeFirst bool) string {
	t.Helper()
	settings := map[string]string{"tls": fmt.Sprintf("{ ca_file: %q, cert_file: %q, key_file: %q, verify: true, handshake_first: %t }",
		c.CA, c.Server, c.ServerKey, handshakeFirst)}
	client := []nats.Option{nats.RootCAs(c.CA), nats.ClientCert(c.Client, c.ClientKey)}
	if handshakeFirst {
		client = append(client, nats.TLSHandshakeFirst())
	}
	s := startPlannedFor(t, KindNATS, func(ctx context.Context, f *folder, dir string) (plan, error) {
		p, err := planNATS(ctx, f, dir, Options{Settings: settings})
		p.ready = func(ctx context.Context) error { return pingNATS(ctx, p.url, client...) }
		return p, err
	})
	return strings.Replace(s.URL(), "nats:", "tls:", 1)
}

func findGo() (string, error) {
	path, err := exec.LookPath("go")
	if err != nil {
		return "", &MissingError{Kind: KindNATS, What: "no go command in PATH to build it"}
	}
	return path, nil
}

// oldestNATS is the server that Options.Version Oldest builds. VersionsVariable does not
// choose it, because the tests of newer features would fail.
const oldestNATS = "2.10.7"

// buildNATS builds the server, once for each version, and returns the program. release is
// Options.Version.
func buildNATS(ctx context.Context, f *folder, release string) (string, error) {
	goTool, err := findGo()
	if err != nil {
		return "", err
	}
	root, err := repository()
	if err != nil {
		return "", &MissingError{Kind: KindNATS, What: err.Error()}
	}
	module := filepath.Join(root, "test")
	bin := filepath.Join(f.base, "bin", "nats-server-new") // gets the program until it is complete
	run := func(args ...string) ([]byte, error) {
		return runBuild(ctx, buildBound, func(ctx context.Context) *exec.Cmd {
			cmd := exec.CommandContext(ctx, goTool, args...)
			cmd.Dir = module
			cmd.Env = append(os.Environ(), "GOBIN="+bin)
			return cmd
		})
	}
	if release == Oldest {
		release = oldestNATS
	}
	version, target := "v"+release, natsModule+"@v"+release
	if release == "" || release == Newest {
		out, err := run("list", "-m", "-f", "{{.Version}}", natsModule)
		if err != nil {
			return "", err
		}
		version, target = strings.TrimSpace(string(out)), natsModule
	}
	program := filepath.Join(f.base, "bin", "nats-server-"+version)
	if _, err := os.Stat(program); err == nil {
		return program, nil
	}
	unlock, err := lockFile(bin + ".lock")
	if err != nil {
		return "", err
	}
	defer unlock()
	if _, err := os.Stat(program); err == nil { // another process has built it meanwhile
		return program, nil
	}
	if _, err := run("install", target); err != nil {
		return "", err
	}
	return program, os.Rename(filepath.Join(bin, "nats-server"), program)
}

// StartNATSCluster starts a cluster of n servers with JetStream. Each can be killed
// and restarted alone. The cluster works while most of them run, after a few
// seconds in which it elects leaders. Set the replicas of your streams yourself.
func StartNATSCluster(t testing.TB, n int) []*Server {
	t.Helper()
	return StartNATSClusterWith(t, n, Options{})
}

// StartNATSClusterWith is StartNATSCluster with options for each server.
func StartNATSClusterWith(t testing.TB, n int, o Options) []*Server {
	t.Helper()
	nodes := make([]natsNode, n)
	for i := range nodes {
		var errs [2]error
		nodes[i].port, errs[0] = FreePort()
		nodes[i].route, errs[1] = FreePort()
		need(t, errors.Join(errs[:]...))
	}
	return startTogether(t, KindNATS, n, func(ctx context.Context, f *folder, dir string, node int) (plan, error) {
		return planNATSNode(ctx, f, dir, o, nodes, node)
	})
}

// A natsNode has the ports of one server: for clients and for the other servers.
type natsNode struct{ port, route int }

func planNATS(ctx context.Context, f *folder, dir string, o Options) (plan, error) {
	port, err := FreePort()
	if err != nil {
		return plan{}, err
	}
	return planNATSNode(ctx, f, dir, o, []natsNode{{port: port}}, 0)
}

func planNATSNode(ctx context.Context, f *folder, dir string, o Options, nodes []natsNode, at int) (plan, error) {
	if o.Language != "" {
		return plan{}, errors.New("servers: NATS has messages in English only, so leave Options.Language empty")
	}
	program, err := buildNATS(ctx, f, o.Version)
	if err != nil {
		return plan{}, err
	}
	port := nodes[at].port
	// It runs as the user of this process, even as root.
	who := account{}
	home := filepath.Join(dir, "data")
	config := filepath.Join(home, "nats.conf")
	sync := "2m" // the server's default
	if o.Fsync {
		sync = "always"
	}
	settings := map[string]string{
		"listen":      fmt.Sprintf("%q", fmt.Sprintf("127.0.0.1:%d", port)),
		"server_name": fmt.Sprintf("yekbar%d", at+1),
		"jetstream":   fmt.Sprintf("{ store_dir: %q, sync_interval: %s, max_memory_store: 256MB, max_file_store: 4GB }", home, sync),
	}
	if len(nodes) > 1 {
		var routes []string
		for _, n := range nodes {
			routes = append(routes, fmt.Sprintf("\"nats://127.0.0.1:%d\"", n.route))
		}
		settings["cluster"] = fmt.Sprintf("{ name: yekbar, listen: \"127.0.0.1:%d\", routes: [%s] }", nodes[at].route, strings.Join(routes, ", "))
	}
	maps.Copy(settings, o.Settings)
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		fmt.Fprintf(&text, "%s: %s\n", name, settings[name])
	}
	if err := errors.Join(who.mkdir(home), who.writeFile(config, text.String())); err != nil {
		return plan{}, err
	}
	p := plan{
		account: who, program: program, args: []string{"-c", config},
		url:         fmt.Sprintf("nats://127.0.0.1:%d", port),
		stop:        []stopStep{{syscall.SIGTERM, 10 * time.Second}},
		parentDeath: killSignal,
	}
	p.ready = func(ctx context.Context) error { return pingNATS(ctx, p.url) }
	return p, nil
}

func pingNATS(ctx context.Context, url string, options ...nats.Option) error {
	conn, err := nats.Connect(url, append(options, nats.Timeout(2*time.Second), nats.NoReconnect())...)
	if err != nil {
		return err
	}
	defer conn.Close()
	js, err := jetstream.New(conn)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	_, err = js.AccountInfo(ctx)
	return err
}
