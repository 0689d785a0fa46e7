package webhook

import (
	"crypto/ed25519"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
)

// The prefixes of secrets in Standard Webhooks.
const (
	prefixSecret  = "whsec_"
	prefixPublic  = "whpk_"
	prefixPrivate = "whsk_"
)

// minSecret is the shortest secret that Standard Webhooks permits, in bytes.
const minSecret = 24

// A key verifies signatures. A key with secret or private also signs.
type key struct {
	secret  []byte // for HMAC
	public  ed25519.PublicKey
	private ed25519.PrivateKey
}

// mac returns the HMAC-SHA256 of prefix and body.
func (k key) mac(prefix string, body []byte) []byte {
	h := hmac.New(sha256.New, k.secret)
	h.Write([]byte(prefix))
	h.Write(body)
	return h.Sum(nil)
}

// parseKey parses one of Config.Secrets. Its errors don't repeat the secret.
func parseKey(s Scheme, secret string) (key, error) {
	switch {
	case secret == "":
		return key{}, errors.New("the secret is empty")
	case strings.TrimSpace(secret) != secret:
		return key{}, errors.New("the secret begins or ends with a space or line break: remove it")
	case s != SchemeStandard:
		return key{secret: []byte(secret)}, nil
	}
	if text, ok := strings.CutPrefix(secret, prefixSecret); ok {
		b, err := decode64(text)
		switch {
		case err != nil:
			return key{}, errors.New("the text after " + prefixSecret + " is not base64")
		case len(b) < minSecret:
			return key{}, fmt.Errorf("the secret has %d bytes: Standard Webhooks demands at least %d", len(b), minSecret)
		}
		return key{secret: b}, nil
	}
	if text, ok := strings.CutPrefix(secret, prefixPublic); ok {
		b, err := decode64(text)
		if err != nil || len(b) != ed25519.PublicKeySize {
			return key{}, errors.New("the text after " + prefixPublic + " is not an Ed25519 public key (32 bytes, base64)")
		}
		return key{public: b}, nil
	}
	if text, ok := strings.CutPrefix(secret, prefixPrivate); ok {
		return parsePrivate(text)
	}
	return key{}, fmt.Errorf("the secret begins with none of the prefixes of Standard Webhooks: %s, %s (public key) or %s (private key)", prefixSecret, prefixPublic, prefixPrivate)
}

// parsePrivate parses an Ed25519 seed, or a seed followed by its public key.
func parsePrivate(text string) (key, error) {
	b, err := decode64(text)
	if err != nil || (len(b) != ed25519.SeedSize && len(b) != ed25519.PrivateKeySize) {
		return key{}, errors.New("the text after " + prefixPrivate + " is not an Ed25519 private key (32 or 64 bytes, base64)")
	}
	private := ed25519.NewKeyFromSeed(b[:ed25519.SeedSize])
	public, ok := private.Public().(ed25519.PublicKey)
	if !ok || (len(b) == ed25519.PrivateKeySize && !private.Equal(ed25519.PrivateKey(b))) {
		return key{}, errors.New("the text after " + prefixPrivate + " has a public key that doesn't match the private key")
	}
	return key{public: public, private: private}, nil
}

// decode64 decodes base64 with or without padding.
func decode64(text string) ([]byte, error) {
	return base64.RawStdEncoding.Strict().DecodeString(strings.TrimRight(text, "="))
}

func parseKeys(s Scheme, secrets []string) ([]key, error) {
	keys := make([]key, len(secrets))
	for i, secret := range secrets {
		k, err := parseKey(s, secret)
		if err != nil {
			return nil, fmt.Errorf("secret %d of %d: %w", i+1, len(secrets), err)
		}
		keys[i] = k
	}
	return keys, nil
}
