package worker_test

import (
	"net/http"

	"github.com/yekbar-go/yekbar/worker"
)

// An HTTP handler for a readiness probe.
func ExampleWorker_Ready() {
	_ = ready // needs a worker that runs
}

func ready(w *worker.Worker) http.HandlerFunc {
	return func(rw http.ResponseWriter, _ *http.Request) {
		if err := w.Ready(); err != nil {
			http.Error(rw, err.Error(), http.StatusServiceUnavailable)
		}
	}
}
