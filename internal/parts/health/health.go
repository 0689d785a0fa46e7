// Package health answers the HTTP probes of a service and of yekbar relay.
package health

import "net/http"

// Mux serves /livez, /healthz and /readyz. A probe that fails gets 503 with the text of its error.
func Mux(healthy, ready func() error, text func(error) string) *http.ServeMux {
	mux := http.NewServeMux()
	for path, check := range map[string]func() error{"/livez": func() error { return nil }, "/healthz": healthy, "/readyz": ready} {
		mux.HandleFunc("GET "+path, func(w http.ResponseWriter, _ *http.Request) {
			if err := check(); err != nil {
				http.Error(w, text(err), http.StatusServiceUnavailable)
			}
		})
	}
	return mux
}
