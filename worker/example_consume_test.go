package worker_test

import (
	"fmt"

	"github.com/yekbar-go/yekbar/worker"
)

// The messages of a key keep their order, even when one of them is dead.
func ExampleConfig_order() {
	config := worker.Config{Order: worker.ByKey}
	fmt.Println(config.Validate())
	// Output: <nil>
}

// The messages of a fast handler share transactions.
func ExampleConfig_batches() {
	config := worker.Config{Batch: worker.Adaptive}
	fmt.Println(config.Validate())
	// Output: <nil>
}
