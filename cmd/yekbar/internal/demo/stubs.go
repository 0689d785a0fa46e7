package demo

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"time"
)

// stubBooks are what the payment provider and the mail server have counted.
type stubBooks struct {
	providerBooks
	Mails map[string][]string `json:"mails"` // Message-IDs, by order
}

// ServeStubs is the process of a payment provider and a mail server. They
// stand for all systems that no transaction covers.
func ServeStubs(in io.Reader, out io.Writer) error {
	return serve(in, out, func(struct{}) (stop func(), addresses []string, err error) {
		return listenStubs()
	})
}

// listenStubs starts both servers on free ports. It returns the provider's
// address, and then the mail server's.
func listenStubs() (stop func(), addresses []string, err error) {
	payments, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		return nil, nil, fmt.Errorf("start the payment provider: %w", err)
	}
	mails, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		return nil, nil, errors.Join(fmt.Errorf("start the mail server: %w", err), payments.Close())
	}
	p, m := newProvider(keyMemory), newMailServer()
	mux := http.NewServeMux()
	mux.HandleFunc("POST /charges", p.charge)
	mux.HandleFunc("GET /charges", p.find)
	mux.HandleFunc("GET /books", func(w http.ResponseWriter, _ *http.Request) { writeBooks(w, p, m) })
	web := &http.Server{Handler: mux, ReadHeaderTimeout: 10 * time.Second, ErrorLog: log.New(io.Discard, "", 0)}
	go func() { _ = web.Serve(payments) }() // until stop
	go func() { _ = m.Serve(mails) }()
	stop = func() { _, _ = web.Close(), m.Close() } // the process ends next, and keeps nothing on disk
	return stop, []string{payments.Addr().String(), mails.Addr().String()}, nil
}

func writeBooks(w io.Writer, p *provider, m *mailServer) {
	p.mu.Lock()
	defer p.mu.Unlock()
	m.mu.Lock()
	defer m.mu.Unlock()
	_ = json.NewEncoder(w).Encode(stubBooks{p.books, m.mails}) // the parent notices that something is missing
}

// stubs is the parent's view of that process, which is never killed, and of the
// effects.
type stubs struct {
	serverProcess
	payments, mails string          // HOST:PORT
	progress        effectsProgress // of the last look
}

func startStubs(c Config) (*stubs, error) {
	s := &stubs{serverProcess: newServerProcess(areStubs, c.Executable, c.StubArgs)}
	addresses, err := s.start(struct{}{})
	if err != nil {
		s.starter.close()
		return nil, err
	}
	s.payments = addresses[0]
	s.mails = addresses[1]
	return s, nil
}

// look reports whether no effect is left that was planned.
func (s *stubs) look(ctx context.Context, t *tables) (settled bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, lookTimeout)
	defer cancel()
	s.progress, err = t.lookAtEffects(ctx)
	return err == nil && s.progress.planned == 0, err
}

// signs returns a number that grows as long as something happens; see stall.
func (s *stubs) signs() int { return int(s.progress.charges + s.progress.receipts) }

// report compares the books of the provider and the mail server with the
// database.
func (s *stubs) report(ctx context.Context, t *tables, l *ledger) (*EffectsReport, error) {
	b, err := s.books(ctx)
	if err != nil {
		return nil, fmt.Errorf("ask the payment provider what it has counted: %w", err)
	}
	f, err := t.readEffects(ctx)
	if err != nil {
		return nil, err
	}
	return compareEffects(l, b, f), nil
}

func (s *stubs) books(ctx context.Context) (*stubBooks, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+s.payments+"/books", nil)
	if err != nil {
		return nil, err
	}
	response, err := (&http.Client{Timeout: time.Minute}).Do(r)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	b := &stubBooks{}
	return b, json.NewDecoder(response.Body).Decode(b)
}
