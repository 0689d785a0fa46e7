// Package examples_test runs the services of the folder examples, with the commands that
// their READMEs show.
package examples_test

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/test/harness/subprocess"
)

func TestMain(m *testing.M) { os.Exit(servers.Main(m)) }

func freeAddress() string { return fmt.Sprintf("127.0.0.1:%d", must.Get(servers.FreePort())) }

// start starts an example in an empty folder. stop sends SIGTERM, and wants the exit status 0.
func start(t *testing.T, name string, env []string, args ...string) (stop func()) {
	cmd := exec.Command(servers.Build(t, "examples/"+name), args...)
	cmd.Dir = t.TempDir()
	cmd.Env = append([]string{}, env...) // nil would pass on the test's variables

	p := subprocess.Launch(t, cmd)
	stop = sync.OnceFunc(func() {
		if err := p.Terminate(); err != nil {
			t.Errorf("%v (the example %s)", err, name)
		}
	})
	t.Cleanup(stop)
	return stop
}

// request returns the status and the body of the answer, or the error. With a body it is a
// POST. Names and values alternate in header.
func request(url, body string, header ...string) string {
	r := must.Get(http.NewRequest(http.MethodGet, url, strings.NewReader(body)))
	if body != "" {
		r.Method = http.MethodPost
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded") // as curl -d does
	}
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	answer, err := (&http.Client{Timeout: time.Minute}).Do(r)
	if err != nil {
		return err.Error()
	}
	defer answer.Body.Close()
	return fmt.Sprintf("%d %s", answer.StatusCode, must.Get(io.ReadAll(answer.Body)))
}

// awaitAnswer repeats a request until its answer begins with want.
func awaitAnswer(t *testing.T, want, url, body string, header ...string) {
	t.Helper()
	await.Success(t, func() error {
		if got := request(url, body, header...); !strings.HasPrefix(got, want) {
			return fmt.Errorf("%s answers %q, want %q", url, got, want)
		}
		return nil
	})
}
