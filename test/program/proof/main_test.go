// Package proof_test shows that the package yekbartest and the command yekbar verify
// catch wrong consumers on real servers, and let right ones pass.
package proof_test

import (
	"context"
	"fmt"
	"os"
	"testing"

	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestMain(m *testing.M) {
	if len(os.Args) >= 3 && os.Args[1] == "worker" { // started by yekbar verify
		fmt.Fprintln(os.Stderr, work(context.Background(), os.Args[2], os.Args[3:]))
		os.Exit(1)
	}
	os.Exit(servers.Main(m))
}
