//go:build linux

package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/yekbar-go/yekbar/test/harness/island"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/test/harness/subprocess"
)

var silenceLogs = flag.String("silence", "", "run TestSilence, and keep its logs in this `folder`")

const replicaRole = "replica"

// A replicaConfig is for a process of the shop on an island.
type replicaConfig struct {
	Shop shopConfig
	Host island.Host
}

func TestMain(m *testing.M) {
	subprocess.Role(replicaRole, func(ctx context.Context, c replicaConfig, lines <-chan string) error {
		if err := c.Host.Join(); err != nil {
			return err
		}
		return runShop(ctx, c.Shop, lines)
	})
	os.Exit(servers.Main(m))
}

// TestSilence runs each scenario on an island of its own, and prints one table.
// test/cmd/soak/BENCHMARKS.md describes the method.
func TestSilence(t *testing.T) {
	if *silenceLogs == "" {
		t.Skip("it needs root and a quiet machine; make silence runs it")
	}
	if island.Inside() {
		for _, s := range scenarios {
			t.Run(s.name, s.play)
		}
		return
	}

	check(t, island.Check(t.Context()))
	check(t, os.MkdirAll(*silenceLogs, 0o777))

	var rows []*row
	for _, s := range scenarios {
		t.Run(s.name, func(t *testing.T) {
			r := &row{scenario: s}
			rows = append(rows, r)
			install(t, s.databaseKind())
			install(t, s.brokerKind())

			t.Parallel()
			r.fillOnIsland(t)
			log.Printf("%s: %s", s.name, r.line())
			for _, failure := range r.failures() {
				t.Errorf("%s; see %s", failure, s.file(".*"))
			}
		})
	}
	if len(rows) == 0 {
		t.Fatalf("no scenario has such a name; there are %v", scenarios)
	}
	t.Cleanup(func() { fmt.Printf("\n%s\n", table(rows)) })
}

var installed sync.Map // by servers.Kind

// install starts a server once outside the islands, because the first start may download it.
func install(t *testing.T, kind servers.Kind) {
	if _, done := installed.Load(kind); done {
		return
	}
	servers.SkipWithout(t, kind)
	server, err := servers.Start(t.Context(), kind, servers.Options{})
	check(t, err)
	check(t, server.Close())
	installed.Store(kind, true)
}

// fillOnIsland has the scenario played on an island, and reads its result.
func (r *row) fillOnIsland(t *testing.T) {
	output, err := os.Create(r.file(".txt"))
	check(t, err)
	defer output.Close()
	check(t, os.RemoveAll(r.file(".json")))

	if err := island.Run(t, output, "-silence", *silenceLogs); err != nil {
		printed, _ := os.ReadFile(output.Name()) // it only explains err
		t.Fatalf("on the island: %v\n%s", err, printed)
	}
	encoded, err := os.ReadFile(r.file(".json"))
	if err != nil {
		t.Fatalf("there is no result, see %s: %v", output.Name(), err)
	}
	check(t, json.Unmarshal(encoded, r))
}

// play runs on the island.
func (s scenario) play(t *testing.T) {
	encoded, err := json.Marshal(openLab(t, s).run())
	check(t, err)
	check(t, os.WriteFile(s.file(".json"), encoded, 0o666))
}

func (s scenario) file(ending string) string { return filepath.Join(*silenceLogs, s.name+ending) }

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
