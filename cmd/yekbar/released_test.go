package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/alecthomas/kong"

	"github.com/yekbar-go/yekbar/broker/brokerurl"
	"github.com/yekbar-go/yekbar/broker/kafkabroker"
	"github.com/yekbar-go/yekbar/broker/mqttbroker"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/broker/rabbitbroker"
	"github.com/yekbar-go/yekbar/broker/redisbroker"
	"github.com/yekbar-go/yekbar/broker/sqlbroker"
	"github.com/yekbar-go/yekbar/broker/sqsbroker"
	"github.com/yekbar-go/yekbar/internal/probe/release"
	"github.com/yekbar-go/yekbar/webhook"
)

// Scripts of users must keep working, unless an upgrade step says what to change. releasedFile has
// the commands of the release, their flags and the options of URLs. After a release, write the
// file with that release's program:
//
//	go test ./cmd/yekbar -run TestReleasedCommandLine -write-released
var writeReleased = flag.Bool("write-released", false, "write the release's file in testdata")

var releasedFile = filepath.Join("testdata", "released-"+release.Commit+".json")

// A commandLine has everything that scripts can pass to the program.
type commandLine struct {
	Commands map[string]*commandForm          `json:"commands"`
	URLs     map[string]map[string]optionForm `json:"urls"` // by kind, then option
}

type commandForm struct {
	Aliases   []string             `json:"aliases,omitempty"`
	Arguments []valueForm          `json:"arguments,omitempty"`
	Flags     map[string]valueForm `json:"flags,omitempty"`
}

// A valueForm describes a flag or an argument.
type valueForm struct {
	Name      string   `json:"name,omitempty"` // of an argument
	Type      string   `json:"type"`
	Short     string   `json:"short,omitempty"`
	Aliases   []string `json:"aliases,omitempty"`
	Default   string   `json:"default,omitempty"`
	Enum      []string `json:"enum,omitempty"`
	Env       []string `json:"env,omitempty"`
	Negatable string   `json:"negatable,omitempty"`
	Required  bool     `json:"required,omitempty"`
}

type optionForm struct {
	Kind    string `json:"kind"`
	Default string `json:"default,omitempty"`
}

// readCommands returns the commands that kong finds in grammar.
func readCommands(grammar any, hidden bool) (map[string]*commandForm, error) {
	parser, err := kong.New(grammar, kong.Name("yekbar"), kong.Vars{"version": "", "servers": "", "subscriptions": "", "foreign": ""})
	if err != nil {
		return nil, err
	}
	all := map[string]*commandForm{}
	var read func(name string, n *kong.Node)
	read = func(name string, n *kong.Node) {
		c := &commandForm{Aliases: n.Aliases, Flags: map[string]valueForm{}}
		for _, f := range n.Flags {
			if f.Hidden && !hidden {
				continue
			}
			v := readValue(f.Value)
			v.Aliases, v.Env, v.Negatable = f.Aliases, f.Envs, f.Tag.Negatable
			if f.Short != 0 {
				v.Short = string(f.Short)
			}
			c.Flags["--"+f.Name] = v
		}
		for _, p := range n.Positional {
			v := readValue(p)
			v.Name = p.Name
			c.Arguments = append(c.Arguments, v)
		}
		all[name] = c
		for _, child := range n.Children {
			if !child.Hidden || hidden {
				read(name+" "+child.Name, child)
			}
		}
	}
	read("yekbar", parser.Model.Node)
	return all, nil
}

func readValue(v *kong.Value) valueForm {
	f := valueForm{Type: v.Target.Type().String(), Required: v.Required}
	if strings.Contains(f.Type, ".") && f.Type != "time.Duration" {
		f.Type = v.Target.Kind().String() // the name of a Go type doesn't matter to scripts
	}
	if v.HasDefault {
		f.Default = v.Default
	}
	if v.Enum != "" {
		f.Enum = v.EnumSlice()
	}
	return f
}

// brokerURLs has the released schemes of each kind of URL. rest completes a
// scheme to a URL with an unknown option. open then returns an error that lists
// all options, before it connects.
var brokerURLs = map[string]struct {
	schemes []string
	rest    string
	open    func(url string) error
}{
	"NATS source":        {[]string{"tls", "nats"}, "://u:p@127.0.0.1:1/S/D?no_such_option=1", opens(natsbroker.OpenSource)},
	"NATS publisher":     {[]string{"tls", "nats"}, "://u:p@127.0.0.1:1/S?no_such_option=1", opens(natsbroker.OpenPublisher)},
	"Kafka source":       {[]string{"kafkas", "kafka+tls", "kafka"}, "://u:p@127.0.0.1:1/T/G?no_such_option=1", opens(kafkabroker.OpenSource)},
	"Kafka publisher":    {[]string{"kafkas", "kafka+tls", "kafka"}, "://u:p@127.0.0.1:1/T?no_such_option=1", opens(kafkabroker.OpenPublisher)},
	"RabbitMQ source":    {[]string{"amqps", "amqp"}, "://u:p@127.0.0.1:1?no_such_option=1", opens(rabbitbroker.OpenSource)},
	"RabbitMQ publisher": {[]string{"amqps", "amqp"}, "://u:p@127.0.0.1:1?no_such_option=1", opens(rabbitbroker.OpenPublisher)},
	"Redis source":       {[]string{"rediss", "redis"}, "://u:p@127.0.0.1:1/S/G?no_such_option=1", opens(redisbroker.OpenSource)},
	"Redis publisher":    {[]string{"rediss", "redis"}, "://u:p@127.0.0.1:1?no_such_option=1", opens(redisbroker.OpenPublisher)},
	"MQTT source":        {[]string{"mqtts", "mqtt"}, "://u:p@127.0.0.1:1/F?no_such_option=1", opens(mqttbroker.OpenSource)},
	"MQTT publisher":     {[]string{"mqtts", "mqtt"}, "://u:p@127.0.0.1:1?no_such_option=1", opens(mqttbroker.OpenPublisher)},
	"SQS source":         {[]string{"sqs", "sqs+http"}, "://u:p@127.0.0.1:1/Q?no_such_option=1", opens(sqsbroker.OpenSource)},
	"SQS publisher":      {[]string{"sqs", "sqs+http"}, "://u:p@127.0.0.1:1/Q?no_such_option=1", opens(sqsbroker.OpenPublisher)},
	"webhook source":     {[]string{"https", "http"}, "://127.0.0.1:1/P?no_such_option=1", opens(webhook.OpenSource)},
	"webhook publisher":  {[]string{"https", "http"}, "://127.0.0.1:1/P?no_such_option=1", opens(webhook.OpenPublisher)},
	"SQL":                {[]string{"sql"}, ":sqlite:x?lease=no", func(url string) error { _, err := sqlbroker.ParseURL(url); return err }},
}

func opens[S any](open func(context.Context, string) (S, error)) func(string) error {
	return func(url string) error { _, err := open(context.Background(), url); return err }
}

// readOptions returns the options of one kind of URL.
func readOptions(url string, open func(string) error) (map[string]optionForm, error) {
	var all *brokerurl.Error
	if err := open(url); !errors.As(err, &all) {
		return nil, fmt.Errorf("it is not read: %w", err)
	}
	options := map[string]optionForm{}
	for _, o := range all.Known {
		options[o.Name] = optionForm{o.Kind, o.Default}
	}
	return options, nil
}

// A scriptBreak is a change that would break scripts.
type scriptBreak struct {
	name   string // by which an upgrade step names it, such as "yekbar relay --wait"
	broker string // for an option of URLs; that step must name it too
	change string
}

type breakList []scriptBreak

func (b *breakList) add(name, format string, args ...any) {
	*b = append(*b, scriptBreak{name: name, change: fmt.Sprintf(format, args...)})
}

// without returns a line for each break that none of the steps names.
func (b *breakList) without(steps release.Steps) (lines []string) {
	for _, s := range *b {
		line := strings.TrimSpace(fmt.Sprintf("%s `%s`: %s", s.broker, s.name, s.change))
		// The schemes of a broker's URLs have the same changes.
		if !steps.Name(s.name, s.broker) && !slices.Contains(lines, line) {
			lines = append(lines, line)
		}
	}
	return lines
}

// compareCommands returns what worked in the release and doesn't work any more.
func compareCommands(old, now map[string]*commandForm) (breaks breakList) {
	for _, name := range slices.Sorted(maps.Keys(old)) {
		was, is := old[name], now[name]
		if is == nil {
			breaks.add(name, "the command is missing")
			continue
		}
		for _, alias := range was.Aliases {
			if !slices.Contains(is.Aliases, alias) {
				breaks.add(name, "the alias %s is missing", alias)
			}
		}
		for _, f := range slices.Sorted(maps.Keys(was.Flags)) {
			v, ok := findFlag(now, name, f)
			if !ok {
				breaks.add(name+" "+f, "the flag is missing")
				continue
			}
			compareValues(&breaks, name+" "+f, was.Flags[f], v)
		}
		for _, f := range slices.Sorted(maps.Keys(is.Flags)) {
			if _, ok := findFlag(old, name, f); !ok && is.Flags[f].Required {
				breaks.add(name+" "+f, "the flag is new and required")
			}
		}
		for i, arg := range is.Arguments {
			if i >= len(was.Arguments) && arg.Required {
				breaks.add(name+" "+strings.ToUpper(arg.Name), "the argument is new and required")
			}
		}
		for i, arg := range was.Arguments {
			argument := name + " " + strings.ToUpper(arg.Name)
			if i >= len(is.Arguments) {
				breaks.add(argument, "the argument is missing")
				continue
			}
			compareValues(&breaks, argument, arg, is.Arguments[i])
		}
	}
	return breaks
}

// findFlag finds a flag of a command or of its parents, whose flags it accepts too.
func findFlag(commands map[string]*commandForm, name, flag string) (valueForm, bool) {
	for ok := true; ok; {
		if c := commands[name]; c != nil {
			if v, ok := c.Flags[flag]; ok {
				return v, true
			}
		}
		i := strings.LastIndex(name, " ")
		if ok = i > 0; ok {
			name = name[:i]
		}
	}
	return valueForm{}, false
}

func compareValues(breaks *breakList, name string, was, is valueForm) {
	for _, c := range []struct{ name, was, is string }{
		{"type", was.Type, is.Type}, {"short form", was.Short, is.Short}, {"default", was.Default, is.Default}, {"negation", was.Negatable, is.Negatable},
	} {
		if c.was != c.is && (c.was != "" || c.name == "default") {
			breaks.add(name, "its %s was %q and is %q", c.name, c.was, c.is)
		}
	}
	for _, c := range []struct {
		name    string
		was, is []string
	}{{"value", was.Enum, is.Enum}, {"variable", was.Env, is.Env}, {"alias", was.Aliases, is.Aliases}} {
		for _, s := range c.was {
			if !slices.Contains(c.is, s) && (c.name != "value" || len(c.is) > 0) {
				breaks.add(name, "it takes the %s %s no more", c.name, s)
			}
		}
	}
	if len(was.Enum) == 0 && len(is.Enum) > 0 {
		breaks.add(name, "it took any value, and takes only %s", strings.Join(is.Enum, ", "))
	}
	if is.Required && !was.Required {
		breaks.add(name, "it is required now")
	}
}

// compareOptions is like compareCommands, for the options of one kind of URL.
func compareOptions(kind string, old, now map[string]optionForm) (breaks breakList) {
	for _, name := range slices.Sorted(maps.Keys(old)) {
		was := old[name]
		is, ok := now[name]
		if !ok {
			breaks.add(name, "the option of %s URLs is missing", kind)
			continue
		}
		if was.Default != is.Default {
			breaks.add(name, "in %s URLs, its default was %q and is %q", kind, was.Default, is.Default)
		}
		values := strings.Split(is.Kind, "|")
		for v := range strings.SplitSeq(was.Kind, "|") {
			if !slices.Contains(values, v) {
				breaks.add(name, "in %s URLs, it took %q and takes %q", kind, was.Kind, is.Kind)
				break
			}
		}
	}

	for i := range breaks {
		breaks[i].broker, _, _ = strings.Cut(kind, " ")
	}
	return breaks
}

// Scripts, service files and configurations for the released program must work
// with this one, after the upgrade steps.
func TestReleasedCommandLine(t *testing.T) {
	if *writeReleased {
		write(t, releasedFile)
	}
	steps, err := release.ReadSteps(filepath.Join("..", ".."))
	if err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(releasedFile)
	if err != nil {
		t.Fatal(err)
	}
	var old commandLine
	if err := json.Unmarshal(text, &old); err != nil {
		t.Fatal(err)
	}
	now, err := readCommands(&commands{}, true)
	if err != nil {
		t.Fatal(err)
	}
	breaks := compareCommands(old.Commands, now)
	if len(old.Commands) < 20 || len(old.URLs) != len(brokerURLs) {
		t.Errorf("%s has %d commands and %d kinds of URLs", releasedFile, len(old.Commands), len(old.URLs))
	}
	for _, kind := range slices.Sorted(maps.Keys(old.URLs)) {
		u := brokerURLs[kind]
		for _, scheme := range u.schemes {
			now, err := readOptions(scheme+u.rest, u.open)
			if err != nil {
				breaks.add(scheme+":", "%s URLs: %v", kind, err)
				continue
			}
			breaks = append(breaks, compareOptions(kind, old.URLs[kind], now)...)
		}
	}
	if lines := breaks.without(steps); len(lines) > 0 {
		t.Errorf("these changes break scripts of the release %s:\n%s\n"+
			"undo each change; or, if users gain from it, write an upgrade step in CHANGELOG.md, under Unreleased, with its name as it stands above",
			release.Commit, strings.Join(lines, "\n"))
	}
}

func write(t *testing.T, file string) {
	t.Helper()
	all := commandLine{URLs: map[string]map[string]optionForm{}}
	var err error
	if all.Commands, err = readCommands(&commands{}, false); err != nil {
		t.Fatal(err)
	}
	for kind, u := range brokerURLs {
		if all.URLs[kind], err = readOptions(u.schemes[0]+u.rest, u.open); err != nil {
			t.Fatalf("%s: %v", kind, err)
		}
	}
	text, err := json.MarshalIndent(all, "", "\t")
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file, append(text, '\n'), 0o644); err != nil {
		t.Fatal(err)
	}
}

// Scripts use the exit status to find out what happened.
func TestReleasedExitStatuses(t *testing.T) {
	for name, s := range map[string]struct{ is, was int }{
		"exitWrong":       {exitWrong, 1},
		"exitUsage":       {exitUsage, 2},
		"exitInput":       {exitInput, 3},
		"exitFailed":      {exitFailed, 4},
		"exitMissing":     {exitMissing, 5},
		"exitInterrupted": {exitInterrupted, 130},
	} {
		if s.is != s.was {
			t.Errorf("%s was released as %d, and is %d: scripts would misunderstand it; add a new status instead", name, s.was, s.is)
		}
	}
}

// compareCommands and compareOptions find what would break scripts, and nothing
// else.
func TestBrokenCommandLinesAreFound(t *testing.T) {
	type send struct {
		Topic  string   `arg:""`
		Tags   []string `arg:"" optional:""`
		Limit  int      `short:"n" default:"50"`
		Format string   `enum:"text,json" default:"text" env:"YEKBAR_FORMAT"`
		Force  bool
	}
	var released struct {
		Send send     `cmd:"" aliases:"post"`
		Old  struct{} `cmd:""`
		Test struct{} `cmd:"" hidden:""`
	}
	var more struct {
		Force bool     // of all commands
		Old   struct{} `cmd:""`
		New   struct {
			Name string `required:""`
		} `cmd:""`
		Send struct {
			Subject string   `arg:""` // another name at the same place
			Tags    []string `arg:"" optional:""`
			Limit   int      `short:"n" default:"50"`
			Format  string   `enum:"text,json,csv" default:"text" env:"YEKBAR_FORMAT,YEKBAR_FORM"`
			Colour  string
		} `cmd:"" aliases:"post,push"`
	}
	var other struct {
		Send struct {
			Topic  string `arg:""`
			Tags   string `arg:""`
			Limit  int    `default:"100"`
			Format string `enum:"json,csv" default:"json"`
			Reason string `required:""`
		} `cmd:""`
	}
	old, err := readCommands(&released, false)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name    string
		grammar any
		steps   release.Steps
		want    []string
	}{
		{"the same", &released, nil, nil},
		{"more", &more, nil, nil},
		{"less", &other, nil, []string{
			"`yekbar old`: the command is missing",
			"`yekbar send`: the alias post is missing",
			"`yekbar send --force`: the flag is missing",
			"`yekbar send --format`: its default was \"text\" and is \"json\"",
			"`yekbar send --format`: it takes the value text no more",
			"`yekbar send --format`: it takes the variable YEKBAR_FORMAT no more",
			"`yekbar send --limit`: its short form was \"n\" and is \"\"",
			"`yekbar send --limit`: its default was \"50\" and is \"100\"",
			"`yekbar send --reason`: the flag is new and required",
			"`yekbar send TAGS`: its type was \"[]string\" and is \"string\"",
			"`yekbar send TAGS`: it is required now",
		}},
		{"less, with steps for a part", &other, release.Steps{
			"- Delete `yekbar old`, and write `yekbar send --format` and `yekbar send --limit` out.",
			"- Give `yekbar send TAGS`. Delete `yekbar purge --force`.",
		}, []string{
			"`yekbar send`: the alias post is missing",
			"`yekbar send --force`: the flag is missing",
			"`yekbar send --reason`: the flag is new and required",
		}},
	} {
		now, err := readCommands(c.grammar, true)
		if err != nil {
			t.Fatal(err)
		}
		breaks := compareCommands(old, now)
		if got := breaks.without(c.steps); !slices.Equal(got, c.want) {
			t.Errorf("%s: found:\n%s\nwant:\n%s", c.name, strings.Join(got, "\n"), strings.Join(c.want, "\n"))
		}
	}
}

func TestBrokenOptionsAreFound(t *testing.T) {
	old := map[string]optionForm{"lease": {"duration", "30s"}, "start": {"new|all", "new"}, "gone": {"text", ""}}
	now := map[string]optionForm{"lease": {"duration", "1m"}, "start": {"new|all|last", "new"}, "more": {"text", ""}}
	breaks := compareOptions("NATS source", old, now)

	want := []string{
		"NATS `gone`: the option of NATS source URLs is missing",
		"NATS `lease`: in NATS source URLs, its default was \"30s\" and is \"1m\"",
	}
	if got := breaks.without(nil); !slices.Equal(got, want) {
		t.Errorf("found %q, want %q", got, want)
	}

	steps := release.Steps{"- On Kafka, delete `gone`.", "- On NATS, write `lease` out."}
	if got := breaks.without(steps); !slices.Equal(got, want[:1]) {
		t.Errorf("with a step for the lease, found %q, want %q", got, want[:1])
	}
}
