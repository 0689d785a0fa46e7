// Package health answers the HTTP probes of a service and of yekbar relay.
package health

import (
	"net/http"

	"github.com/yekbar-go/yekbar/internal/run/mark"
)

// Mux serves /livez, /healthz and /readyz. A probe that fails gets 503 with the summaries of its
// error: see mark.Summarize.
func Mux(healthy, ready func() error) *http.ServeMux {
	mux := http.NewServeMux()
	for path, check := range map[string]func() error{"/livez": func() error { return nil }, "/healthz": healthy, "/readyz": ready} {
		mux.HandleFunc("GET "+path, func(w http.ResponseWriter, _ *http.Request) {
			if err := check(); err != nil {
				http.Error(w, mark.Summarize(err).Error(), http.StatusServiceUnavailable)
			}
		})
	}
	return mux
}
