package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/test/harness/subprocess"
)

// A replicaProcess is a replica, as its trial sees it.
type replicaProcess struct {
	*subprocess.Process
	site *site
	pid  int
}

// start returns a replica that is ready, and idle.
func (s *site) start(c replicaConfig) *replicaProcess {
	c.Store, c.URL = s.store, s.url
	c.Pool = cmp.Or(c.Pool, usualPool)
	p := &replicaProcess{Process: subprocess.Start(s, replicaRole, c), site: s}
	p.read("ready ", &p.pid)
	return p
}

// load lets the replica work for d, multiplied by --scale. It can be called once.
func (p *replicaProcess) load(d time.Duration) (got outcome) {
	p.Send("begin")
	p.site.pause(d)
	p.Send("end")
	p.read("outcome ", &got)
	return got
}

// read waits for a line with a prefix, and decodes the JSON behind it.
func (p *replicaProcess) read(prefix string, into any) {
	line, err := p.WaitPrefix(longestWait, prefix)
	p.site.check(err)
	p.site.check(json.Unmarshal([]byte(strings.TrimPrefix(line, prefix)), into))
}

// riverProgram is in a module outside go.work, so that the tests don't depend on River.
const riverProgram = "bench/peers/idleriver"

// prepareRiver makes River's tables, and returns a function that starts a client.
func (s *site) prepareRiver(queues int) (start func() (pid int)) {
	folder, err := os.MkdirTemp("", "yekbar-scale")
	s.check(err)
	s.Cleanup(func() { s.fail(os.RemoveAll(folder)) })

	program := filepath.Join(folder, "idleriver")
	command := func(name string, args ...string) *exec.Cmd {
		c := exec.CommandContext(s.ctx, name, args...)
		c.Env = append(os.Environ(), fmt.Sprint("YEKBAR_TEST_POSTGRES=", s.url, "&pool_max_conns=", usualPool))
		c.Stderr = os.Stderr
		return c
	}
	build := command("go", "build", "-C", filepath.Join(servers.Repository(s), riverProgram), "-o", program)
	build.Env = append(build.Env, "GOWORK=off")
	s.check(build.Run())
	s.check(command(program, "--migrate").Run())

	return func() int {
		p := subprocess.Launch(s, command(program, "--queues", strconv.Itoa(queues)))
		s.Cleanup(func() {
			p.CloseInput()
			s.fail(p.WaitEnd())
		})

		_, err := p.WaitLine(longestWait, "ready")
		s.check(err)
		return p.PID()
	}
}
