package brokersuite

import (
	"testing"

	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/test/harness/subprocess"
)

// workerRole names the worker processes that scenarios start.
const workerRole = "brokersuite worker"

// stores are the stores that Main was given. Scenarios that need only one use the first.
var stores = []Store{PostgreSQL()}

// openSource is the Open that Main was given.
var openSource Open

// Main runs the package's tests with servers.Main and returns the exit status. In a
// process that a scenario has started, it runs a worker instead, which receives
// from the source that open opens. Some scenarios test the database as well: they
// run with pgxstore on PostgreSQL and with each of the other stores.
func Main(m *testing.M, open Open, others ...Store) int {
	stores = append(stores, others...)
	openSource = open
	subprocess.Role(workerRole, runWorker)
	return servers.Main(m)
}
