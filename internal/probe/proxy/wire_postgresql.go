package proxy

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"regexp"
	"slices"

	"github.com/yekbar-go/yekbar/store/schema"
)

// Codes that a client's first message can have instead of a version: see "Message
// Formats" in PostgreSQL's manual.
const (
	cancelRequest = 80877102
	sslRequest    = 80877103
	gssRequest    = 80877104
)

// A postgresqlWire reads the frontend/backend protocol, version 3. A reply is
// complete when the server sends the ReadyForQuery that answers a Query, Sync or
// FunctionCall.
type postgresqlWire struct {
	tx         transaction
	started    bool // the startup message was sent
	oneByte    bool // the server's next byte answers a request for encryption
	encrypted  bool
	statements map[string]string // prepared statement: SQL
	portals    map[string]string // portal: SQL
	asked      int               // how many messages the server answers with ReadyForQuery; the startup is the first
	answered   int               // how many ReadyForQuery the server has sent
	expected   int               // the number of the ReadyForQuery that ends the expected reply
	hidden     int               // the number of the ReadyForQuery that answers the proxy's own ROLLBACK
}

func newPostgreSQLWire() wire {
	return &postgresqlWire{tx: transaction{dialect: schema.PostgreSQL}, statements: map[string]string{}, portals: map[string]string{}}
}

func (w *postgresqlWire) fromClient(buf []byte) (int, error) {
	if w.encrypted {
		return 0, errors.New("PostgreSQL over TLS can't be read; connect with sslmode=disable")
	}
	if !w.started {
		return lengthPrefixed(buf, 0)
	}
	return lengthPrefixed(buf, 1)
}

func (w *postgresqlWire) fromServer(buf []byte) (int, error) {
	if w.oneByte {
		return min(len(buf), 1), nil
	}
	return lengthPrefixed(buf, 1)
}

// lengthPrefixed returns the size of a message. Its length is in 4 bytes, which it
// includes, after skip other bytes.
func lengthPrefixed(buf []byte, skip int) (int, error) {
	if len(buf) < skip+4 {
		return 0, nil
	}
	size := int64(binary.BigEndian.Uint32(buf[skip:]))
	if size < 4 || size > mostBuffered {
		return 0, fmt.Errorf("a message of %d bytes: the protocol is not PostgreSQL's", size)
	}
	if int64(len(buf)) < int64(skip)+size {
		return 0, nil
	}
	return skip + int(size), nil
}

func (w *postgresqlWire) text(m []byte) string {
	if !w.started {
		return ""
	}
	switch m[0] {
	case 'Q':
		sql, _ := cString(m[5:])
		return sql
	case 'E':
		portal, _ := cString(m[5:])
		return w.portals[portal]
	case 'S':
		if !w.tx.begun && slices.ContainsFunc(w.tx.statements, changesData.MatchString) {
			return "commit" // without BEGIN, Sync commits
		}
	}
	return ""
}

var changesData = regexp.MustCompile(`(?i)^(insert|update|delete|merge|with)\b`)

func (w *postgresqlWire) commits(m Message) []string {
	switch m.Raw[0] { // the messages before the startup begin with 0
	case 'Q':
		return append(w.tx.execute(m.Text), w.tx.autocommit()...)
	case 'E':
		return w.tx.execute(m.Text)
	case 'S':
		return w.tx.autocommit()
	}
	return nil
}

// cString returns the bytes before a NUL, and those after it.
func cString(b []byte) (string, []byte) {
	s, rest, _ := bytes.Cut(b, []byte{0})
	return string(s), rest
}

func (w *postgresqlWire) expect() { w.expected = w.asked + 1 }

func (w *postgresqlWire) sent(m []byte) {
	if !w.started {
		if len(m) < 8 {
			return
		}
		switch binary.BigEndian.Uint32(m[4:]) {
		case sslRequest, gssRequest:
			w.oneByte = true
		case cancelRequest:
		default:
			w.started = true
			w.asked++
		}
		return
	}
	switch m[0] {
	case 'P':
		name, rest := cString(m[5:])
		w.statements[name], _ = cString(rest)
	case 'B':
		portal, rest := cString(m[5:])
		statement, _ := cString(rest)
		w.portals[portal] = w.statements[statement]
	}
	if m[0] == 'Q' || m[0] == 'S' || m[0] == 'F' {
		w.asked++
	}
}

func (w *postgresqlWire) received(m []byte) (reply, complete bool) {
	if w.oneByte {
		w.oneByte = false
		w.encrypted = m[0] != 'N'
		return false, false
	}
	reply = w.expected > 0 && w.answered == w.expected-1
	if m[0] == 'Z' {
		w.answered++
		if w.answered == w.asked { // otherwise the client is ahead of this status
			w.tx.begun = m[5] != 'I'
		}
		complete = reply
	}
	return reply, complete
}
