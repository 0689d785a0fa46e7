package webhook

import (
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"net/textproto"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/cloudevents"
)

// An outgoing is a request to post. It is signed right before it is sent.
type outgoing struct {
	url    string
	header http.Header
	body   []byte
	id     string // the header webhook-id
}

// signatureHeaders are written by sign for each request. A message that was
// received as a webhook still has those of its old request; they are left out.
var signatureHeaders = map[string]bool{headerID: true, headerTimestamp: true, headerSignature: true}

// connectionHeaders say how a request is transferred. A message can't set them.
var connectionHeaders = map[string]bool{
	"Host": true, "Connection": true, "Keep-Alive": true, "Proxy-Connection": true, "Te": true, "Trailer": true, "Transfer-Encoding": true, "Upgrade": true,
	"Content-Length": true, "Content-Encoding": true, "Expect": true,
}

// userAgent is the User-Agent of messages without such a header.
const userAgent = "yekbar"

// idempotencyHeaders make net/http repeat a POST by itself if their names are in
// canonical form. In lower case they are sent as well, but net/http ignores them.
var idempotencyHeaders = map[string]bool{"Idempotency-Key": true, "X-Idempotency-Key": true}

// encode returns the request for m, or a permanent error. Fields of the message
// take precedence over headers with the same meaning.
func (p *Publisher) encode(m *yekbar.Message) (*outgoing, error) {
	if m == nil {
		return nil, yekbar.Permanent(errors.New("yekbar/webhook: the message is nil"))
	}

	bad := func(err error) error {
		return yekbar.Permanent(fmt.Errorf("yekbar/webhook: a message to %q: %w", m.Topic, err))
	}
	if len(m.Payload) > p.config.MaxSize {
		return nil, bad(fmt.Errorf("%w: %d bytes, PublisherConfig.MaxSize is %d", broker.ErrTooLarge, len(m.Payload), p.config.MaxSize))
	}
	if strings.Contains(p.config.URL, topicMark) && slices.Contains([]string{"", ".", ".."}, m.Topic) {
		return nil, bad(fmt.Errorf("the topic %q can't be a part of the URL's path", m.Topic))
	}

	r := &outgoing{url: strings.ReplaceAll(p.config.URL, topicMark, url.PathEscape(m.Topic)), header: http.Header{}, body: m.Payload}
	var err error
	if p.config.Format == CloudEvents {
		err = p.encodeEvent(m, r)
	} else {
		err = r.setID(m)
	}
	if err != nil {
		return nil, bad(err)
	}

	if err := r.addHeaders(m, p.config.Format == CloudEvents); err != nil {
		return nil, bad(err)
	}
	if r.header.Get("Content-Type") == "" && p.config.Format == Standard {
		r.header.Set("Content-Type", "application/json")
	}
	if r.header.Get("User-Agent") == "" {
		r.header.Set("User-Agent", userAgent)
	}
	return r, nil
}

// encodeEvent writes m as a CloudEvent.
func (p *Publisher) encodeEvent(m *yekbar.Message, r *outgoing) error {
	// webhook-id only belongs to the signature. The event has its own ID.
	if identity, err := m.Identity(); err == nil {
		r.id = digest(identity)
	} else {
		r.id = digest("")
	}

	if p.config.Structured {
		body, err := binding.WriteStructured(m)
		if err != nil {
			return err
		}
		r.body = body
		r.header.Set("Content-Type", cloudevents.ContentType)
		return nil
	}

	attributes, err := binding.Write(m)
	for _, f := range attributes {
		r.header.Set(f.Name, string(f.Value))
	}
	return err
}

// setID sets the header webhook-id. It is the message's ID if there is no Source
// and a header can carry the ID. An ID with a full stop is not used, because the
// standard forbids it in IDs that others may choose. In all other cases webhook-id
// is a digest of Source and ID.
func (r *outgoing) setID(m *yekbar.Message) error {
	identity, err := m.Identity()
	if err != nil {
		return err
	}

	r.id = identity
	needsDigest := m.Source != "" || strings.Contains(identity, ".") || headerProblem("webhook-id", identity) != ""
	if needsDigest {
		r.id = digest(identity)
	}
	return nil
}

func digest(s string) string {
	sum := sha256.Sum256([]byte(s))
	return "msg_" + hex.EncodeToString(sum[:])
}

// addHeaders adds the message's own headers. In structured mode the attributes are
// already in the body.
func (r *outgoing) addHeaders(m *yekbar.Message, isEvent bool) error {
	structured := r.header.Get("Content-Type") != ""
	for _, f := range binding.Sent(m) {
		name := textproto.CanonicalMIMEHeaderKey(f.Name)
		switch {
		case isEvent && (binding.Owns(f.Name) || (structured && strings.HasPrefix(name, "Ce-"))):
			continue
		case isEvent && name == "Ce-Datacontenttype": // binary mode has Content-Type for it
			continue
		case structured && name == "Content-Type", signatureHeaders[name]: // the publisher writes these
			continue
		case name == "Content-Encoding" && string(f.Value) == "identity": // it means no encoding
			continue
		case connectionHeaders[name]:
			return fmt.Errorf("a message can't set the header %q", f.Name)
		}

		if problem := headerProblem(f.Name, string(f.Value)); problem != "" {
			return fmt.Errorf("HTTP can't carry the header %q: %s", f.Name, problem)
		}
		if idempotencyHeaders[name] {
			name = strings.ToLower(name)
		}
		r.header[name] = append(r.header[name], string(f.Value))
	}
	return nil
}

// headerProblem says why HTTP can't carry a header unchanged (RFC 9110, 5.5 and
// 5.6.2), or returns "".
func headerProblem(name, value string) string {
	switch {
	case name == "" || strings.ContainsFunc(name, func(c rune) bool {
		return c <= ' ' || c > '~' || strings.ContainsRune(`"(),/:;<=>?@[\]{}`, c)
	}):
		return "its name is empty or has a character that is not permitted"
	case slices.ContainsFunc([]byte(value), func(c byte) bool { return (c < ' ' && c != '\t') || c == 0x7f }):
		return "its value has a control character"
	case strings.Trim(value, " \t") != value:
		return "its value begins or ends with a space or tab"
	}
	return ""
}

// sign signs a request with the current time. Without secrets it does nothing: events
// may be unsigned.
func (p *Publisher) sign(r *outgoing) error {
	keys := p.keys
	if p.currentSecrets != nil {
		secrets, err := p.currentSecrets()
		if err == nil {
			keys, err = parseKeys(SchemeStandard, secrets)
		}
		if err != nil {
			return err
		}
	}
	if len(keys) == 0 {
		return nil
	}

	stamp := strconv.FormatInt(p.config.Now().Unix(), 10)
	prefix := r.id + "." + stamp + "."
	signatures := make([]string, len(keys))
	for i, k := range keys {
		if k.private != nil {
			sig := ed25519.Sign(k.private, append([]byte(prefix), r.body...))
			signatures[i] = "v1a," + base64.StdEncoding.EncodeToString(sig)
		} else {
			signatures[i] = "v1," + base64.StdEncoding.EncodeToString(k.mac(prefix, r.body))
		}
	}

	r.header.Set(headerID, r.id)
	r.header.Set(headerTimestamp, stamp)
	r.header.Set(headerSignature, strings.Join(signatures, " "))
	return nil
}
