package servers

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/yekbar-go/yekbar/test/harness/await"
)

// KindRabbitMQ is a single node of RabbitMQ.
const KindRabbitMQ Kind = "RabbitMQ"

// rabbitMQNode is the name of every node. Names don't collide, because each node
// has its own port mapper (epmd).
const rabbitMQNode = "yekbar@localhost"

func specRabbitMQ() spec {
	return spec{
		kind: KindRabbitMQ, variable: "YEKBAR_TEST_RABBITMQ", example: "amqp://user:password@127.0.0.1:5672",
		installed: func() error { _, err := locate(KindRabbitMQ, "", rabbitMQIn); return err },
		plan:      planRabbitMQ,
	}
}

// RabbitMQ returns the URL (amqp://…) of the shared node. Name queues and exchanges with
// UniqueName, because all tests share them.
func RabbitMQ(t testing.TB) string {
	t.Helper()
	return sharedFor(t, KindRabbitMQ)
}

// StartRabbitMQ starts a node for this test only. Options.Settings are lines of its
// rabbitmq.conf. The mechanism EXTERNAL enables its plugin.
func StartRabbitMQ(t testing.TB, o Options) *Server {
	t.Helper()
	return startFor(t, KindRabbitMQ, o)
}

// A rabbitMQ is an installed RabbitMQ.
type rabbitMQ struct {
	scripts string // the folder of the original scripts; those in PATH change the user and the settings
	erlang  string // the folder of erl and epmd
}

func rabbitMQIn(prefix string) (rabbitMQ, error) {
	if prefix != "" {
		return rabbitMQ{filepath.Join(prefix, "lib/rabbitmq/sbin"), filepath.Join(prefix, "bin")}, nil
	}
	missing := &MissingError{Kind: KindRabbitMQ, What: "no program rabbitmq-server in PATH or the usual folders", Package: "rabbitmq-server"}
	program, ok := find("rabbitmq-server", "/usr/lib/rabbitmq/bin", "/usr/lib/rabbitmq/lib/rabbitmq_server-*/sbin", "/usr/sbin", "/opt/rabbitmq/sbin", "/usr/local/sbin", "/opt/homebrew/sbin")
	if !ok {
		return rabbitMQ{}, missing
	}
	folder := filepath.Dir(program)
	for _, name := range []string{"rabbitmq-server", "rabbitmqctl"} {
		if _, err := os.Stat(filepath.Join(folder, name)); err != nil {
			missing.What = fmt.Sprintf("no %s in %s", name, folder)
			return rabbitMQ{}, missing
		}
	}
	epmd, err := exec.LookPath("epmd")
	if err != nil {
		missing.What = "no program epmd, Erlang's port mapper, in PATH"
		return rabbitMQ{}, missing
	}
	return rabbitMQ{folder, filepath.Dir(epmd)}, nil
}

// rabbitMQScript starts the port mapper, waits for it, and becomes the node. When
// the node ends, the kernel kills the port mapper, its child. A port mapper that
// Erlang starts by itself would continue to run.
const rabbitMQScript = `epmd -address 127.0.0.1 -port "$ERL_EPMD_PORT" &
tries=0
until epmd -port "$ERL_EPMD_PORT" -names >/dev/null 2>&1 || [ $tries -ge 200 ]; do tries=$((tries + 1)); sleep 0.05; done
exec "$0"`

func planRabbitMQ(_ context.Context, f *folder, dir string, o Options) (plan, error) {
	if o.Language != "" {
		return plan{}, errors.New("servers: RabbitMQ has messages in English only, so leave Options.Language empty")
	}
	server, err := locate(KindRabbitMQ, o.Version, rabbitMQIn)
	if err != nil {
		return plan{}, err
	}
	key, err := programKey(filepath.Join(server.scripts, "rabbitmq-server"))
	if err != nil {
		return plan{}, err
	}
	// The first start of a node creates its tables, which takes seconds.
	template, err := f.template(KindRabbitMQ, key, func(dir string) error {
		who := account{}
		if err := who.writeFile(filepath.Join(dir, "password"), secret()); err != nil {
			return err
		}
		p, err := rabbitMQPlan(dir, server, nil)
		if err != nil {
			return err
		}
		cmd := p.account.command(dir, p.program, p.args...)
		cmd.Env = append(cmd.Env, p.env...)
		process, err := spawn(cmd, p.parentDeath)
		if err != nil {
			return err
		}
		return errors.Join(await.Poll(context.Background(), readyBound, p.ready), process.stop(p.stop))
	})
	if err != nil {
		return plan{}, err
	}
	for _, name := range []string{"data", "password", ".erlang.cookie"} {
		if err := copyTree(filepath.Join(template, name), filepath.Join(dir, name)); err != nil {
			return plan{}, err
		}
	}
	return rabbitMQPlan(dir, server, o.Settings)
}

// rabbitMQPlan plans a node whose data and password are in dir, or will be created there.
func rabbitMQPlan(dir string, server rabbitMQ, more map[string]string) (plan, error) {
	// It runs as the user of this process, even as root.
	who := account{}
	password, err := os.ReadFile(filepath.Join(dir, "password"))
	if err != nil {
		return plan{}, err
	}
	var ports [3]int
	for i := range ports {
		if ports[i], err = FreePort(); err != nil {
			return plan{}, err
		}
	}
	settings := map[string]string{
		"listeners.tcp.1":                   fmt.Sprintf("127.0.0.1:%d", ports[0]),
		"default_user":                      superuser,
		"default_pass":                      string(password),
		"vm_memory_high_watermark.absolute": "1GB",
		"disk_free_limit.absolute":          "1MB",
		"log.file":                          "false",
		"log.console":                       "true",
		"log.console.level":                 "warning",
		"collect_statistics":                "none",
		"num_acceptors.tcp":                 "2",
		"raft.wal_max_size_bytes":           strconv.Itoa(16 << 20),
	}
	maps.Copy(settings, more)
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		fmt.Fprintf(&text, "%s = %s\n", name, settings[name])
	}
	enabled := ""
	if slices.Contains(slices.Collect(maps.Values(settings)), "EXTERNAL") {
		enabled = "rabbitmq_auth_mechanism_ssl"
	}
	config, plugins := filepath.Join(dir, "rabbitmq.conf"), filepath.Join(dir, "enabled_plugins")
	if err := errors.Join(who.writeFile(config, text.String()), who.writeFile(plugins, "["+enabled+"].\n")); err != nil {
		return plan{}, err
	}
	p := plan{
		account: who, program: "/bin/sh", args: []string{"-c", rabbitMQScript, filepath.Join(server.scripts, "rabbitmq-server")},
		env: []string{
			"PATH=" + server.erlang + ":" + os.Getenv("PATH"),
			"LC_ALL=C.UTF-8",
			"RABBITMQ_NODENAME=" + rabbitMQNode,
			"RABBITMQ_CONF_ENV_FILE=" + os.DevNull,
			"RABBITMQ_CONFIG_FILE=" + config,
			"RABBITMQ_ENABLED_PLUGINS_FILE=" + plugins,
			"RABBITMQ_FEATURE_FLAGS_FILE=" + filepath.Join(dir, "data", "feature_flags"),
			"RABBITMQ_MNESIA_BASE=" + filepath.Join(dir, "data"),
			"RABBITMQ_LOG_BASE=" + filepath.Join(dir, "log"),
			"RABBITMQ_PLUGINS_EXPAND_DIR=" + filepath.Join(dir, "plugins"),
			"RABBITMQ_GENERATED_CONFIG_DIR=" + filepath.Join(dir, "generated"),
			"RABBITMQ_PID_FILE=" + filepath.Join(dir, "pid"),
			"RABBITMQ_SCHEDULER_BIND_TYPE=u",
			// Without +sbwt, a scheduler that has nothing to do spins for a while.
			"RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS=-kernel inet_dist_use_interface {127,0,0,1} +S 2:2 +A 4 +sbwt none +sbwtdcpu none +sbwtdio none",
			fmt.Sprintf("RABBITMQ_DIST_PORT=%d", ports[1]),
			"ERL_EPMD_ADDRESS=127.0.0.1",
			// These are for every Erlang program, also rabbitmqctl and helpers.
			"ERL_ZFLAGS=-start_epmd false",
			fmt.Sprintf("ERL_EPMD_PORT=%d", ports[2]),
			// This is for rabbitmqctl, which listens on a port too.
			"RABBITMQ_CTL_ERL_ARGS=-kernel inet_dist_use_interface {127,0,0,1}",
			// With this, the start script becomes the node instead of starting it
			// as a child.
			"RUNNING_UNDER_SYSTEMD=true",
		},
		url:         fmt.Sprintf("amqp://%s:%s@127.0.0.1:%d", superuser, password, ports[0]),
		stop:        []stopStep{{syscall.SIGTERM, 15 * time.Second}},
		parentDeath: killSignal,
	}
	if path, err := exec.LookPath("setpriv"); err == nil && runtime.GOOS == "linux" {
		p.args[1] = path + " --pdeathsig KILL " + rabbitMQScript
	} else {
		p.removed = func() error {
			// This fails if no port mapper is left, which is fine.
			_ = exec.Command(filepath.Join(server.erlang, "epmd"), "-port", strconv.Itoa(ports[2]), "-kill").Run()
			return nil
		}
	}
	p.ready = func(ctx context.Context) error {
		if err := pingRabbitMQ(ctx, p.url); err != nil {
			return err
		}
		// RabbitMQ 4 accepts connections before it has booted. If a classic queue is deleted
		// then, it tells no consumer.
		log, _ := os.ReadFile(filepath.Join(dir, "server.log")) // a template has none
		if bytes.LastIndex(log, []byte("Starting broker")) > bytes.LastIndex(log, []byte("completed with")) {
			return errors.New("the node is still booting")
		}
		return nil
	}
	return p, nil
}

func pingRabbitMQ(ctx context.Context, url string) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	conn, err := amqp.DialConfig(url, amqp.Config{Dial: func(network, address string) (net.Conn, error) {
		c, err := new(net.Dialer).DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return c, c.SetDeadline(time.Now().Add(5 * time.Second))
	}})
	if err != nil {
		return err
	}
	return conn.Close()
}

// RabbitMQCtl runs rabbitmqctl on this node and returns what it prints.
func (s *Server) RabbitMQCtl(ctx context.Context, args ...string) (string, error) {
	scripts := filepath.Dir(s.plan.args[len(s.plan.args)-1])
	cmd := s.plan.account.command(s.dir, filepath.Join(scripts, "rabbitmqctl"), append([]string{"--quiet"}, args...)...)
	cmd.Env = append(cmd.Env, s.plan.env...)
	var out strings.Builder
	cmd.Stdout, cmd.Stderr = &out, &out
	p, err := spawn(cmd, killSignal)
	if err != nil {
		return "", err
	}
	select {
	case <-p.done:
	case <-ctx.Done():
		return "", errors.Join(fmt.Errorf("rabbitmqctl %s: %w", strings.Join(args, " "), ctx.Err()), p.kill())
	}
	if p.err != nil {
		return "", fmt.Errorf("rabbitmqctl %s: %w; it printed:\n%s", strings.Join(args, " "), p.err, out.String())
	}
	return out.String(), nil
}

// UpgradeRabbitMQ restarts this node with its data as another version; see Options.Version.
func (s *Server) UpgradeRabbitMQ(t testing.TB, version string) {
	t.Helper()
	server, err := locate(KindRabbitMQ, version, rabbitMQIn)
	need(t, err)
	s.plan.args[len(s.plan.args)-1] = filepath.Join(server.scripts, "rabbitmq-server")
	s.plan.env = append(s.plan.env, "PATH="+server.erlang+":"+os.Getenv("PATH"))
	need(t, s.Restart())
}

// RabbitMQSync makes the node write its list of queues to disk. By itself it does
// so only from time to time. A queue that is created just before a kill would be
// lost, even with messages that were confirmed.
func (s *Server) RabbitMQSync(ctx context.Context) error {
	_, err := s.RabbitMQCtl(ctx, "eval", "[dets:sync(T) || T <- dets:all()], catch mnesia:sync_log().")
	return err
}
