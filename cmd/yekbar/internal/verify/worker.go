package verify

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/procgroup"
	"github.com/yekbar-go/yekbar/internal/probe/proxy"
)

// A worker is a process of the user's program, with its own proxy to the database.
type worker struct {
	cmd     *exec.Cmd
	proxy   *proxy.Proxy
	ended   chan struct{}
	began   time.Time
	started bool // see awaitStart
}

// newWorker starts a worker behind a new proxy.
func (t *trial) newWorker() (*worker, error) {
	p, err := proxy.New(t.db.workerURL())
	if err != nil {
		return nil, err
	}
	t.proxies = append(t.proxies, p)

	// The proxy's goroutines get a copy of the names, because setUp may replace them later.
	w := &worker{proxy: p, ended: make(chan struct{}), began: time.Now()}
	names := t.db.names
	p.Watch(func(m proxy.Message) { t.traffic.note(w, names, m) })

	variables, err := t.variables(p.URL())
	if err != nil {
		return nil, err
	}

	cmd := t.workerCommand(variables)
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("start the worker: %w", err)
	}
	w.cmd = cmd

	go func() {
		defer close(w.ended)
		_ = cmd.Wait() // ProcessState has the result
	}()
	return w, nil
}

// workerCommand returns the user's command, with the variables in its environment. In the
// arguments and in --env, it replaces {NAME} with the value of that variable.
func (t *trial) workerCommand(variables map[string]string) *exec.Cmd {
	env := os.Environ()
	var replacements []string
	for name, value := range variables {
		env = append(env, name+"="+value)
		replacements = append(replacements, "{"+name+"}", value)
	}

	placeholders := strings.NewReplacer(replacements...)
	fill := func(texts []string) (filled []string) {
		for _, text := range texts {
			filled = append(filled, placeholders.Replace(text))
		}
		return filled
	}

	cmd := exec.Command(t.Command[0], fill(t.Command[1:])...)
	cmd.Env = append(env, fill(t.Env)...)
	cmd.SysProcAttr = procgroup.Attributes()
	cmd.Stdout = io.MultiWriter(t.output, t.WorkerOutput)
	cmd.Stderr = cmd.Stdout

	// A child of the worker may keep the pipe open. Wait must return all the same.
	cmd.WaitDelay = time.Second
	return cmd
}

// variables tell a worker where to connect.
func (t *trial) variables(databaseURL string) (map[string]string, error) {
	u, err := url.Parse(databaseURL)
	if err != nil {
		return nil, err
	}

	// A JDBC URL has the user and the password among its options.
	password, _ := u.User.Password()
	login := u.Query()
	login.Set("user", u.User.Username())
	login.Set("password", password)

	variables := map[string]string{
		"DATABASE_URL":      databaseURL,
		"DATABASE_JDBC_URL": "jdbc:" + t.server.jdbc + "://" + u.Host + u.Path + "?" + login.Encode(),
		"DATABASE_HOST":     u.Hostname(),
		"DATABASE_PORT":     u.Port(),
		"DATABASE_NAME":     t.db.name,
		"DATABASE_USER":     u.User.Username(),
		"DATABASE_PASSWORD": password,
		"BROKER_URL":        t.brokerURL,
		"BROKER_HOSTS":      strings.Join(t.brokerHosts, ","),
		"BROKER_STREAM":     t.foreign.Stream,
		"BROKER_TOPIC":      t.foreign.Topic,
		"BROKER_GROUP":      t.foreign.Group,
		"SOURCE_URL":        t.foreign.SourceURL(t.brokerURL, len(t.proxies)),

		// The worker must not inherit this variable: in the user's shell it may name production.
		"YEKBAR_DATABASE": databaseURL,
	}
	maps.Copy(variables, t.foreign.Variables)
	return variables, nil
}

// end kills the worker and its children. With a grace time it first sends SIGTERM.
func (w *worker) end(grace time.Duration) {
	if grace > 0 {
		procgroup.Signal(w.cmd.Process, syscall.SIGTERM)
		select {
		case <-w.ended:
		case <-time.After(grace):
		}
	}
	procgroup.Signal(w.cmd.Process, syscall.SIGKILL)
	<-w.ended
}

// A tail keeps the end of the workers' output. Read it only while none runs.
type tail struct {
	mu   sync.Mutex
	text []byte
}

func (t *tail) Write(p []byte) (int, error) {
	const size = 1500

	t.mu.Lock()
	defer t.mu.Unlock()
	t.text = append(t.text, p...)

	// Only whole lines stay. A password that is cut in two could not be recognised and hidden.
	if len(t.text) > size {
		_, t.text, _ = bytes.Cut(t.text[len(t.text)-size:], []byte("\n"))
	}
	return len(p), nil
}

func (t *tail) String() string { return strings.TrimSpace(strings.ToValidUTF8(string(t.text), "")) }
