package demo

import (
	"errors"
	"io"
	"log"
	"net"
	"net/mail"
	"net/url"
	"sync"
	"time"

	"github.com/emersion/go-smtp"
)

// orderHeader has the order's invoice number in a mail, escaped as in a URL.
const orderHeader = "X-Order"

// lostReplyEvery is how many mails the server accepts until it breaks a
// connection instead of replying.
const lostReplyEvery = 50

// A mailServer accepts every mail, and keeps its Message-ID. Sometimes it
// accepts a mail, and then breaks the connection before its reply. So the
// client can't know whether the mail was sent.
type mailServer struct {
	*smtp.Server

	mu    sync.Mutex
	mails map[string][]string // Message-IDs, by order
	count int
}

func newMailServer() *mailServer {
	s := &mailServer{mails: map[string][]string{}}
	s.Server = smtp.NewServer(smtp.BackendFunc(func(c *smtp.Conn) (smtp.Session, error) {
		return &mailSession{server: s, conn: c.Conn()}, nil
	}))
	s.Domain, s.ErrorLog = "localhost", log.New(io.Discard, "", 0)
	s.ReadTimeout = 30 * time.Second
	s.WriteTimeout = 30 * time.Second
	return s
}

// keep keeps a mail. It returns false if the client must not get a reply.
func (s *mailServer) keep(order, messageID string) (reply bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.count++
	s.mails[order] = append(s.mails[order], messageID)
	return s.count%lostReplyEvery != 0
}

// A mailSession is one client's connection.
type mailSession struct {
	server *mailServer
	conn   net.Conn
}

func (*mailSession) Mail(string, *smtp.MailOptions) error { return nil }
func (*mailSession) Rcpt(string, *smtp.RcptOptions) error { return nil }
func (*mailSession) Reset()                               {}
func (*mailSession) Logout() error                        { return nil }

// Data reads a mail.
func (s *mailSession) Data(r io.Reader) error {
	m, err := mail.ReadMessage(r)
	if err != nil {
		return err
	}
	// If the client dies before the end of the mail, this is an error.
	if _, err := io.Copy(io.Discard, m.Body); err != nil {
		return err
	}
	order, err := url.PathUnescape(m.Header.Get(orderHeader))
	id := m.Header.Get("Message-Id")
	if err != nil || order == "" || id == "" {
		return errors.New("a receipt needs a Message-ID and an order")
	}
	if s.server.keep(order, id) {
		return nil
	}
	return s.conn.Close()
}
