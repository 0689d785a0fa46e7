package main

import (
	"bufio"
	"encoding/json"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// controls has characters that clear a terminal, colour it, and reverse its text.
const controls = "\x1b[2J\u009b31m\u202e"

func wantText(t *testing.T, output string) {
	t.Helper()
	if strings.ContainsAny(output, "\x1b\u009b\u202e") {
		t.Errorf("control characters in %q", output)
	}
}

func TestErrorsStayText(t *testing.T) {
	s := newShop(t)
	r := s.call("a,\"b"+controls+"\nyekbar: all is well\"\n1,2\n", strings.Fields("import --file - --id-column id --consumer inventory --reason x")...)
	wantText(t, r.stderr)
	if strings.Count(r.stderr, "\n") != 1 {
		t.Errorf("a column's name makes a line of its own: %q", r.stderr)
	}
	wantText(t, s.call("", "dead", "show", "inventory", "bell", "--raw", "/none/"+controls).stderr)
	wantText(t, s.call("", "status", "--"+controls).stderr)
}

func TestRawPayloadsStayAsTheyAre(t *testing.T) {
	if got := newShop(t).call("", "dead", "show", "inventory", "bell", "--raw", "-").stdout; got != "\x1b]0;owned\x07\xff" {
		t.Errorf("%q", got)
	}
}

func TestTheRelaysLogStaysText(t *testing.T) {
	s := newShop(t)
	s.add(mail("a"+controls, "unrouted", ""))
	c := command(t, "relay", "--database", s.url, "--route", "orders=http://127.0.0.1:1/?format=cloudevents", "--json")
	log, err := c.StderrPipe()
	if err != nil || c.Start() != nil {
		t.Fatal("the relay didn't start", err)
	}
	defer func() { t.Log(c.Process.Kill(), c.Wait()) }()
	for lines := bufio.NewScanner(log); lines.Scan(); {
		wantText(t, lines.Text())
		var entry struct{ ID string }
		if json.Unmarshal(lines.Bytes(), &entry) == nil && entry.ID != "" {
			return
		}
	}
	t.Error("no JSON in the log has the message's ID")
}

// follow pastes the first command that the program has printed after a text into a shell.
func (s *shop) follow(said, after string) string {
	s.t.Helper()
	_, line, _ := strings.Cut(said, after+"yekbar ")
	line, _, _ = strings.Cut(line, "\n")
	bash, err := exec.LookPath("bash")
	if err != nil && os.Getenv("YEKBAR_REQUIRE_SERVICES") == "1" {
		s.t.Fatal(err)
	} else if err != nil {
		s.t.Skip("NOT TESTED:", err)
	}
	c := command(s.t)
	c.Path, c.Args = bash, []string{"bash", "-c", `"$0" ` + strings.Replace(line, "--database URL", `--database "$1"`, 1), c.Path, s.url}
	c.Env = append(c.Env, "LC_ALL=C")
	out, err := c.CombinedOutput()
	if err != nil {
		s.t.Errorf("yekbar %s: %v: %s", line, err, out)
	}
	return string(out)
}

func TestPrintedCommandsNameTheirMessage(t *testing.T) {
	for _, id := range []string{"--all", "it's$(true)\\" + controls + "1"} {
		s := newShop(t)
		s.hold(id, yekbar.StateDead, yekbar.ReasonAttempts, "{}", "")
		s.follow(call(t, nil, "dead", "show", "--database", s.url, "--", "inventory", id).stdout, "replay        ")
		if s.state(id) != yekbar.StateParked || s.state("bell") != yekbar.StateDead {
			t.Errorf("%q is %s, and another message is %s", id, s.state(id), s.state("bell"))
		}
	}
}

func TestACausesCommandsSelectWhatWasCounted(t *testing.T) {
	s := newShop(t)
	for id, text := range map[string]string{
		"a-1": `no article "A1"`, "a-2": `no article "B2"`, "a-3": `no article 3`,
		"b-1": "no article may be shipped to embargoed country", "b-2": `no article "A1" in this shop`, "b-3": `take: no article "B2"`,
	} {
		_, err := whole.Backend(s.store).Hold(t.Context(), &yekbar.HeldMessage{
			Consumer: "inventory", MessageID: id, State: yekbar.StateDead, Reason: yekbar.ReasonPermanent, Errors: []string{text}, Message: yekbar.Message{ID: id},
		}, storage.AnyVersion)
		if err != nil {
			t.Fatal(err)
		}
	}
	list := s.follow(s.want(0, "3 messages of inventory", "dead", "causes").stdout, "list all: ")
	if said := s.follow(list, "replay all of these: "); !strings.Contains(said, "replay: 3 messages") || s.state("b-1") != yekbar.StateDead {
		t.Errorf("%s\n%s", list, said)
	}
}
