package proxy

import (
	"encoding/binary"
	"errors"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar/store/schema"
)

// Commands of the MySQL protocol, MariaDB manual "Client/Server Protocol".
const (
	comQuery       = 0x03
	comStmtPrepare = 0x16
	comStmtExecute = 0x17
	comStmtBulk    = 0xfa
)

// lastPrepared is the ID with which a client executes a statement that it has just prepared.
const lastPrepared = 0xffffffff

const mysqlHeader = 4 // length in 3 bytes, sequence number

// Capability flags.
const (
	clientSSL             = 1 << 11 // the client asks for TLS
	clientQueryAttributes = 1 << 27 // only MySQL has them; both sides must set the flag
)

// noAttributes says that a COM_QUERY has no query attributes: none, in one set.
const noAttributes = "\x00\x01"

// A mysqlWire reads the MySQL protocol. A command begins with sequence number 0,
// and the server's next packet is its reply. That packet is the complete reply if
// it is OK or an error, as for statements without rows.
type mysqlWire struct {
	tx         transaction
	greeted    bool              // the client's handshake response was sent
	encrypted  bool              // the client asked for TLS
	statements map[uint32]string // prepared statement: SQL
	preparing  string            // SQL of a statement whose ID the server sends next
	waiting    bool              // the server's next packet is the awaited reply
	awaited    bool              // expect was called for the message that is sent next
	attributes bool              // the client puts query attributes before the text of a COM_QUERY
	hidden     bool              // the server's next packet answers the proxy's own ROLLBACK
}

func newMySQLWire() wire {
	return &mysqlWire{tx: transaction{dialect: schema.MariaDB}, statements: map[uint32]string{}}
}

func (w *mysqlWire) fromClient(buf []byte) (int, error) {
	if w.encrypted {
		return 0, errors.New("MySQL over TLS can't be read; connect with tls=false")
	}
	return mysqlPacket(buf)
}

func (w *mysqlWire) fromServer(buf []byte) (int, error) { return mysqlPacket(buf) }

func mysqlPacket(buf []byte) (int, error) {
	if len(buf) < mysqlHeader {
		return 0, nil
	}
	size := mysqlHeader + (int(buf[0]) | int(buf[1])<<8 | int(buf[2])<<16)
	if len(buf) < size {
		return 0, nil
	}
	return size, nil
}

// command returns the command byte and the bytes after it. ok is false if the
// packet is not the beginning of a command.
func command(m []byte) (byte, []byte, bool) {
	if m[3] != 0 || len(m) <= mysqlHeader {
		return 0, nil, false
	}
	return m[mysqlHeader], m[mysqlHeader+1:], true
}

func (w *mysqlWire) text(m []byte) string {
	c, body, ok := command(m)
	switch {
	case ok && c == comQuery:
		return strings.TrimPrefix(string(body), noAttributes)
	case ok && (c == comStmtExecute || c == comStmtBulk) && len(body) >= 4:
		return w.statements[binary.LittleEndian.Uint32(body)]
	}
	return ""
}

func (w *mysqlWire) commits(m Message) []string {
	return append(w.tx.execute(m.Text), w.tx.autocommit()...)
}

func (w *mysqlWire) expect() { w.awaited = true }

func (w *mysqlWire) sent(m []byte) {
	if !w.greeted {
		w.greeted = true
		if body := m[mysqlHeader:]; len(body) >= 4 {
			flags := binary.LittleEndian.Uint32(body)
			w.encrypted = flags&clientSSL != 0
			w.attributes = w.attributes && flags&clientQueryAttributes != 0
		}
		return
	}
	if c, body, ok := command(m); ok && c == comStmtPrepare {
		w.preparing, w.statements[lastPrepared] = string(body), string(body)
	}
	if w.awaited {
		w.awaited = false
		w.waiting = true
	}
}

func (w *mysqlWire) received(m []byte) (reply, complete bool) {
	body := m[mysqlHeader:]
	if w.preparing != "" && len(body) >= 5 && body[0] == 0 {
		w.statements[binary.LittleEndian.Uint32(body[1:])] = w.preparing
	}
	w.preparing = ""
	reply = w.waiting
	w.waiting = false
	return reply, reply
}

// readGreeting returns the server's first packet without its offer of TLS. Many clients accept
// that offer by default, and the proxy couldn't read their connections.
func (w *mysqlWire) readGreeting(m []byte) []byte {
	// After the server's version come the connection's ID, a part of the challenge, the lower
	// half of the flags, the character set, the status, and the upper half of the flags.
	const lower, upper = 4 + 9, 4 + 9 + 2 + 1 + 2
	const protocolVersion = 10
	m = slices.Clone(m)
	version, rest := cString(m[mysqlHeader:])
	if len(rest) < upper+2 || version == "" || version[0] != protocolVersion {
		return m // the server refuses the connection
	}
	flags := uint32(binary.LittleEndian.Uint16(rest[lower:])) | uint32(binary.LittleEndian.Uint16(rest[upper:]))<<16
	w.attributes = flags&clientQueryAttributes != 0
	binary.LittleEndian.PutUint16(rest[lower:], uint16(flags&^clientSSL))
	return m
}

func (w *mysqlWire) forClient(m []byte) []byte {
	switch {
	case !w.greeted:
		return w.readGreeting(m)
	case w.hidden:
		w.hidden = false
		return nil
	}
	return m
}
