package proxy

import (
	"bytes"
	"encoding/binary"
	"slices"
)

// This file has the action Fail for both databases. The proxy doesn't answer in the server's
// place. It sends a statement that fails, so that the transaction is in the same state as
// after a real error. Before a COMMIT fails, the proxy sends ROLLBACK and hides the reply.

// failMark is neither a statement nor a portal. PostgreSQL repeats it in its error.
const failMark = "yekbar_proxy_fails"

// serializationFailure is the ErrorResponse that replaces the error about failMark.
var serializationFailure = postgresqlMessage('E',
	"SERROR\x00VERROR\x00C40001\x00Mcould not serialize access (raised by yekbar verify)\x00\x00")

func postgresqlMessage(kind byte, body string) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{kind}, uint32(4+len(body))), body...)
}

func (w *postgresqlWire) fail(m Message) [][]byte {
	const allRows = "\x00\x00\x00\x00"
	failing := postgresqlMessage('E', failMark+"\x00"+allRows)
	switch m.Raw[0] {
	case 'S': // the error ends the implicit transaction that this Sync would have committed
		return [][]byte{failing, m.Raw}
	case 'Q':
		failing = postgresqlMessage('Q', failMark+"\x00")
	}

	if len(m.Commits) == 0 {
		return [][]byte{failing}
	}
	w.hidden = w.asked + 1
	return [][]byte{postgresqlMessage('Q', "ROLLBACK\x00"), failing}
}

func (w *postgresqlWire) forClient(m []byte) []byte {
	awaitsRollback := w.hidden == w.answered+1
	switch {
	case m[0] == 'E' && bytes.Contains(m, []byte(failMark)):
		return serializationFailure
	case m[0] == 'E' && awaitsRollback:
		// An earlier statement of the pipeline has failed. The server now ignores all
		// messages until the client's Sync, so the ROLLBACK gets no reply.
		w.hidden = 0
		w.asked--
	case awaitsRollback && (m[0] == 'Z' || bytes.Equal(m, postgresqlMessage('C', "ROLLBACK\x00"))):
		return nil
	}
	return m
}

// A timeout fails only its statement. A COMMIT fails with a deadlock, as it does in a Galera cluster.
const (
	lockWaitTimeout = "SIGNAL SQLSTATE 'HY000' SET MYSQL_ERRNO = 1205, MESSAGE_TEXT = 'Lock wait timeout exceeded; try restarting transaction'"
	deadlock        = "SIGNAL SQLSTATE '40001' SET MYSQL_ERRNO = 1213, MESSAGE_TEXT = 'Deadlock found when trying to get lock; try restarting transaction'"
)

func (w *mysqlWire) fail(m Message) [][]byte {
	if len(m.Commits) == 0 {
		return [][]byte{w.query(lockWaitTimeout)}
	}
	w.hidden = true
	return [][]byte{w.query("ROLLBACK"), w.query(deadlock)}
}

// query returns a COM_QUERY.
func (w *mysqlWire) query(text string) []byte {
	if w.attributes {
		text = noAttributes + text
	}
	header := binary.LittleEndian.AppendUint32(nil, uint32(1+len(text))) // its last byte is the sequence number 0
	return slices.Concat(header, []byte{comQuery}, []byte(text))
}
