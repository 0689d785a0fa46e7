package webhook

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"time"
)

// A server is the HTTP server of a source that OpenSource made.
type server struct {
	http    *http.Server
	address string
	ended   chan struct{} // closed when Serve has returned
	err     error         // of Serve; read it after ended
}

// listen starts a server that serves the source at one path.
func (s *Source) listen(address, path string, tlsConfig *tls.Config) (*server, error) {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return nil, err
	}

	srv := &server{address: listener.Addr().String(), ended: make(chan struct{})}
	srv.http = &http.Server{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != path {
				http.NotFound(w, r)
				return
			}
			s.ServeHTTP(w, r)
		}),
		TLSConfig:         tlsConfig,
		ReadHeaderTimeout: 5 * time.Second,
		IdleTimeout:       2 * time.Minute,
		MaxHeaderBytes:    64 << 10,
	}

	go func() {
		defer close(srv.ended)
		if tlsConfig != nil {
			srv.err = srv.http.ServeTLS(listener, "", "")
		} else {
			srv.err = srv.http.Serve(listener)
		}
	}()
	return srv, nil
}

// Address returns the address at which a source of OpenSource listens. It returns
// "" for other sources.
func (s *Source) Address() string {
	if s.server == nil {
		return ""
	}
	return s.server.address
}

// close stops the server when all requests are answered, or at once when ctx ends.
func (srv *server) close(ctx context.Context) error {
	err := srv.http.Shutdown(ctx)
	if err != nil {
		err = errors.Join(err, srv.http.Close())
	}

	<-srv.ended
	if !errors.Is(srv.err, http.ErrServerClosed) {
		err = errors.Join(err, srv.err)
	}
	return err
}
