package webhook

import (
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
)

// The headers of the validation request, from section 4 of CloudEvents' "HTTP 1.1
// Web Hooks for Event Delivery".
const (
	headerRequestOrigin = "Webhook-Request-Origin"
	headerAllowedOrigin = "Webhook-Allowed-Origin"
	headerAllowedRate   = "Webhook-Allowed-Rate"
)

// The headers of the extension "Webhook endpoint verification" of Standard
// Webhooks.
const (
	headerChallenge = "Webhook-Challenge"
	headerResponse  = "Webhook-Challenge-Response"
)

// anyOrigin is the value in Config.Origins that permits all senders.
const anyOrigin = "*"

// answerOrigin answers a sender that asks whether it may send. The answer is public
// and authenticates nobody. It only shows that somebody expects requests here, so
// that an attacker can't make the sender flood a stranger's server.
func (s *Source) answerOrigin(w http.ResponseWriter, r *http.Request) *refusal {
	origin := r.Header.Get(headerRequestOrigin)
	allowed := slices.ContainsFunc(s.config.Origins, func(o string) bool { return o == anyOrigin || strings.EqualFold(o, origin) })
	w.Header().Set("Allow", http.MethodPost)

	if !allowed {
		return &refusal{status: http.StatusMethodNotAllowed, text: "use POST",
			err: fmt.Errorf("the sender %.100q asks whether it may send: to permit it, add the name to Config.Origins", origin)}
	}

	if s.config.TopicOf != nil && s.askTopic(r) == "" {
		return noTopic()
	}

	w.Header().Set(headerAllowedOrigin, origin)
	w.Header().Set(headerAllowedRate, "*")
	s.respond(w, r, http.StatusOK, "")
	return nil
}

// answerChallenge answers a sender that asks whether this endpoint has its secret.
// Such a request has no message. The answer can't be used for anything else, so no
// valid signature is needed. If there are several secrets, as during a change, the
// signature tells which one the sender has.
func (s *Source) answerChallenge(w http.ResponseWriter, r *http.Request, from io.Reader) *refusal {
	// Only a shared secret can answer the challenge, and a public key can't.
	var secrets []key
	if s.config.Unsigned == "" {
		keys, refused := s.keysFor(r)
		if refused != nil {
			return refused
		}
		secrets = slices.DeleteFunc(slices.Clone(keys), func(k key) bool { return k.secret == nil })
	}
	if len(secrets) == 0 {
		return &refusal{status: http.StatusNotImplemented, text: "there is no secret to answer the challenge with"}
	}

	body, refused := s.readBody(w, from)
	if refused != nil {
		return refused
	}

	chosen := secrets[0]
	if signed, err := readStandardSignatures(r.Header); err == nil {
		if i := slices.IndexFunc(secrets, func(k key) bool { return signed.verify([]key{k}, body) }); i >= 0 {
			chosen = secrets[i]
		}
	}

	// The proof uses a key that is derived from the secret. With the secret itself, anybody could
	// send a forged request as the challenge, and get its signature.
	derived := key{secret: chosen.mac("wev-v1", nil)}
	proof := derived.mac(r.Header.Get(headerChallenge), nil)
	w.Header().Set(headerResponse, "v1,"+base64.StdEncoding.EncodeToString(proof))
	s.respond(w, r, http.StatusNoContent, "")
	return nil
}
