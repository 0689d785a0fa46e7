package proxy

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"
)

// longestLine is the size of the longest control line, in bytes. The server's own
// limit is 4 KiB.
const longestLine = 1 << 20

// A natsWire reads NATS's client protocol. A message is a control line, and for
// some of them as many bytes as its last word says. NATS has no replies. So the
// reply is the next message that the server delivers.
type natsWire struct {
	awaited bool
}

func newNATSWire() wire { return &natsWire{} }

func (w *natsWire) fromClient(buf []byte) (int, error) { return natsMessage(buf) }

func (w *natsWire) fromServer(buf []byte) (int, error) { return natsMessage(buf) }

func natsMessage(buf []byte) (int, error) {
	end := bytes.Index(buf, []byte("\r\n"))
	if end < 0 {
		if len(buf) > longestLine {
			return 0, fmt.Errorf("a control line of more than %d bytes: the protocol is not NATS's", longestLine)
		}
		return 0, nil
	}
	size := end + 2
	words := strings.Fields(string(buf[:end]))
	if len(words) > 1 {
		switch strings.ToUpper(words[0]) {
		case "PUB", "HPUB", "MSG", "HMSG":
			n, err := strconv.Atoi(words[len(words)-1])
			if err != nil || n < 0 || n > mostBuffered {
				return 0, fmt.Errorf("the control line %q does not end with a size", words)
			}
			size += n + 2
		}
	}
	if len(buf) < size {
		return 0, nil
	}
	return size, nil
}

func (w *natsWire) text(m []byte) string {
	line, _, _ := bytes.Cut(m, []byte("\r\n"))
	if bytes.HasPrefix(line, []byte("CONNECT")) {
		return "CONNECT" // the rest contains the password
	}
	return string(line)
}

func (w *natsWire) expect() { w.awaited = true }

func (w *natsWire) sent([]byte) {}

func (w *natsWire) received(m []byte) (reply, complete bool) {
	if !w.awaited || !(bytes.HasPrefix(m, []byte("MSG ")) || bytes.HasPrefix(m, []byte("HMSG "))) {
		return false, false
	}
	w.awaited = false
	return true, true
}
