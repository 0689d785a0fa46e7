package service

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/yekbar-go/yekbar/internal/parts/health"
)

// Serve has Run listen at h.Addr, serve requests, and shut the server down. With a
// TLSConfig, which must have the certificate, it serves HTTPS.
//
// The server takes no new requests once the shutdown has begun. So a pod that gets its
// requests through a Kubernetes Service needs a preStop hook, which delays the shutdown.
func (s *Service[Tx]) Serve(h *http.Server) { s.serve(requests, h) }

// ServeProbes is Serve for a server that stops last, and answers these paths:
//
//	/livez    200, because a restart repairs neither a database nor a broker
//	/healthz  503 while Health fails
//	/readyz   503 until the checks of the start have passed, while a worker is unhealthy,
//	          and during the shutdown
//
// If the service has a server of Serve, or Config.HasAPI, /readyz ignores unhealthy workers, and
// doesn't wait for a broker that is down. The outbox still takes messages, so your API must stay.
//
// A 503 names the part and the kind of each problem. The error itself is in the log.
//
// h.Handler gets all other paths, such as those of metrics and the console. It may be nil.
func (s *Service[Tx]) ServeProbes(h *http.Server) {
	mux := health.Mux(s.Health, s.Ready)
	if h.Handler != nil {
		mux.Handle("/", h.Handler)
	}
	h.Handler = mux
	s.serve(probes, h)
}

func (s *Service[Tx]) serve(at stage, h *http.Server) {
	made := &server{Server: h, grace: s.config.RequestGrace, log: s.log()}
	s.add(at, made)
	s.servers = append(s.servers, made)
}

// A server is an HTTP server as a part of the service.
type server struct {
	*http.Server
	grace time.Duration
	log   *slog.Logger
	port  net.Listener
}

func (s *server) listen() (err error) {
	if s.Addr == "" { // net/http would take port 80 of every interface
		return errors.New(`yekbar/service: a server has no Addr: use one such as "127.0.0.1:8080" or ":8080"`)
	}
	if c := s.TLSConfig; c != nil && len(c.Certificates) == 0 && c.GetCertificate == nil && c.GetConfigForClient == nil {
		return fmt.Errorf("yekbar/service: the TLSConfig of the server at %s has no certificate: set Certificates or GetCertificate", s.Addr)
	}
	if s.port, err = net.Listen("tcp", s.Addr); err != nil {
		return fmt.Errorf("yekbar/service: a server can't listen; give it a free Addr: %w", err)
	}
	return nil
}

// Run implements worker.Runner.
func (s *server) Run(ctx context.Context) error {
	s.log.Info("listening", "address", s.port.Addr().String())
	ctx, failed := context.WithCancel(ctx)
	served := make(chan error, 1)
	go func() {
		defer failed()
		if s.TLSConfig != nil {
			served <- s.ServeTLS(s.port, "", "")
		} else {
			served <- s.Serve(s.port)
		}
	}()
	<-ctx.Done()
	grace, cancel := context.WithTimeout(context.WithoutCancel(ctx), s.grace)
	defer cancel()
	err := s.Shutdown(grace)
	if err != nil {
		err = errors.Join(fmt.Errorf("requests still ran after Config.RequestGrace (%v), and their connections were closed: %w", s.grace, err), s.Close())
	}
	if cause := <-served; !errors.Is(cause, http.ErrServerClosed) {
		err = errors.Join(cause, err)
	}
	if err != nil {
		return fmt.Errorf("yekbar/service: the server at %s: %w", s.port.Addr(), err)
	}
	return nil
}
