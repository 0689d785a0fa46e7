// Package subprocess runs other processes beside a test. The test can read their output, talk to
// them, pause them and stop them. Each process is killed when its test ends. If the test has
// failed, its log then shows what the process printed.
//
// A short command that the test only waits for needs no help: use [exec.Cmd.CombinedOutput].
//
// # Programs
//
// [Launch] starts any command:
//
//	relay := subprocess.Launch(t, exec.Command(servers.Build(t, "cmd/yekbar"), "relay", …))
//	await.True(t, time.Minute, "the outbox is empty", outboxIsEmpty)
//	must.Succeed(t, relay.Terminate())
//
// A shell, make and go run start children, which a signal to the parent alone would leave running.
// Set Setpgid in the SysProcAttr of such a command. Each signal then goes to the whole process
// group. Other commands should stay in the test's group, because Ctrl-C on the test reaches only
// that group. The terminal of the package manual gives each of its commands a group.
//
// # Roles
//
// [Start] runs a function of the test in another process. That process is the test binary, started
// once more. TestMain names the functions that can run in one:
//
//	func TestMain(m *testing.M) {
//		subprocess.Role("relay", runRelay)
//		os.Exit(servers.Main(m))
//	}
//
//	func runRelay(ctx context.Context, c relayConfig, _ <-chan string) error { … }
//
// A test starts one of them, waits for a line of its output, and kills it:
//
//	p := subprocess.Start(t, "relay", relayConfig{…})
//	if _, err := p.WaitLine(time.Minute, "running"); err != nil {
//		t.Fatal(err)
//	}
//	if err := p.Kill(); err != nil {
//		t.Fatal(err)
//	}
//
// # Waiting for the end
//
// [Process.Stop], [Process.Terminate] and [Process.WaitEnd] mark a slow end with testrun.TimeLimit,
// so the test may get a second try. That is wrong if a message should cause the end, because the
// message may be lost. In that case, wait for [Process.HasEnded] with the package await.
package subprocess
