package httpkey_test

import (
	"context"
	"encoding/hex"
	"net/http"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/httpkey"
	"github.com/yekbar-go/yekbar/store/memstore"
)

// storedByTheRelease has what commit 02aeab4 stored for requests with the body "x".
var storedByTheRelease = []struct{ caller, path, key, messageID, fingerprint string }{
	{"ann@example.com", "/orders", `k`, `ann@example.com|POST:/orders k`, "80878c0c1adb4c5e9a0fc3e26483ffae8c"},
	{"tenant|7 é%", "/orders/7/cancel?why=late", `"a\"b\\c"`, `tenant%7C7%20%C3%A9%25|POST:/orders/{}/cancel a"b\c`, "80989bddc89873bf6309e1d255f2288589"},
	{"ann", "/orders", `a;v=1`, `ann|POST:/orders a;v=1`, "80878c0c1adb4c5e9a0fc3e26483ffae8c"},
	{"ann", "/orders", `"a;v=1|2"`, `ann|POST:/orders a;v=1|2`, "80878c0c1adb4c5e9a0fc3e26483ffae8c"},
	{strings.Repeat("long", 200), "/orders", `k`, `sha256:72f2dbf798601aebeddea945ba2ab05594f4337906d5e338ba8a6bf1ac673888`, "80878c0c1adb4c5e9a0fc3e26483ffae8c"},
}

// storeKey writes a key and its answer, as a process of the release did.
func (s *shop) storeKey(messageID, fingerprint, answer string) {
	s.Helper()
	claim := yekbar.Claim{Consumer: "shop", MessageID: messageID}
	claim.Fingerprint, _ = hex.DecodeString(fingerprint)
	_, err := s.store.Attempt(s.Context(), []yekbar.Claim{claim}, func(ctx context.Context, tx *memstore.Tx, _ []int) error {
		session, err := s.store.Bind(tx)
		if err != nil {
			return err
		}
		return session.SetResult(ctx, claim, []byte(answer))
	})
	if err != nil {
		s.Fatal(err)
	}
}

func TestKeysOfTheReleaseStayKnown(t *testing.T) {
	t.Parallel()
	s := newShop(t, httpkey.Config{})
	for _, k := range storedByTheRelease {
		s.storeKey(k.messageID, k.fingerprint, "201\r\nLocation: /orders/1\r\n\r\nordered")
		got := s.post(k.path, "x", "User: "+k.caller, "Idempotency-Key: "+k.key)
		if got.status != http.StatusCreated || got.body != "ordered" || got.header.Get("Location") != "/orders/1" {
			t.Errorf("%s: the answer is %v", k.messageID, got)
		}
		s.wantStatus(s.post(k.path, "y", "User: "+k.caller, "Idempotency-Key: "+k.key), http.StatusUnprocessableEntity)
	}
	s.wantCalls(0)
}

// The release stored control characters, and headers of any size. MaxBody may have been larger.
func TestAnswersOfTheReleaseStayReplayable(t *testing.T) {
	t.Parallel()
	s, k, large := newShop(t, httpkey.Config{MaxBody: 10}), storedByTheRelease[0], strings.Repeat("x", 1<<20)
	s.storeKey(k.messageID, k.fingerprint, "201\r\nEmpty: \r\nLink: "+large+"\r\nname: a\x01b\r\nset-cookie: secret\r\n\r\n"+large)
	got := s.post(k.path, "x", "User: "+k.caller, "Idempotency-Key: "+k.key)
	if got.status != http.StatusCreated || got.body != large || got.header.Get("Link") != large || got.header.Get("Name") != "a b" || got.header.Get("Set-Cookie") != "" {
		t.Errorf("the answer is %d %.200s", got.status, got.body)
	}
}
