package protoyekbar_test

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"runtime"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/protoyekbar"
)

func message(payload string) *yekbar.Message { return &yekbar.Message{Payload: []byte(payload)} }

// randomValue has few choices, so that values often differ only in one place or in their order.
func randomValue(r *rand.Rand, depth int) any {
	switch kind := r.IntN(4); {
	case depth == 0 || kind == 0:
		return []any{"0181", "8101", "", 1, 2, true}[r.IntN(6)]
	case kind == 1:
		return []any{randomValue(r, depth-1), randomValue(r, depth-1)}
	}
	return map[string]any{"a": randomValue(r, depth-1), "b": randomValue(r, depth-1), "": 0}
}

func TestOnlyEqualMessagesHaveOneFingerprint(t *testing.T) {
	fingerprint, r := protoyekbar.Fingerprint(), rand.New(rand.NewPCG(1, 2))
	seen, otherBytes := map[string]proto.Message{}, 0
	for range 3000 {
		v, err := structpb.NewValue(randomValue(r, 3))
		if err != nil {
			t.Fatal(err)
		}
		var copies [2]yekbar.Message
		for i := range copies {
			if copies[i].Payload, err = proto.Marshal(v); err != nil {
				t.Fatal(err)
			}
		}
		f := fingerprint(&copies[0])
		if !bytes.Equal(f, fingerprint(&copies[1])) {
			t.Fatalf("a copy of %v is a conflict", v)
		}
		if other := seen[string(f)]; other != nil && !proto.Equal(v, other) {
			t.Fatalf("%v and %v have one fingerprint", v, other)
		}
		seen[string(f)] = v
		if !bytes.Equal(copies[0].Fingerprint(), copies[1].Fingerprint()) {
			otherBytes++
		}
	}
	if otherBytes == 0 {
		t.Error("the default fingerprint makes no conflict either: this test shows nothing, or the payloads were changed")
	}
}

func TestFingerprintsOfOtherEncodings(t *testing.T) {
	fingerprint := protoyekbar.Fingerprint(3)
	for name, c := range map[string]struct {
		a, b string
		same bool
	}{
		"the order of fields":        {"\x08\x01\x12\x04\x08\x01\x10\x02", "\x12\x04\x10\x02\x08\x01\x08\x01", true},
		"a map that omits zeros":     {"\x0a\x02\x08\x01\x0a\x02\x10\x05", "\x0a\x02\x10\x05\x0a\x02\x08\x01", true},
		"an ignored field":           {"\x08\x01\x18\x07", "\x08\x01", true},
		"Confluent's schema ID":      {"\x00\x00\x00\x00\x01\x00\x08\x01", "\x00\x00\x00\x00\x02\x00\x08\x01", true},
		"an inner field 3":           {"\x0a\x02\x18\x07", "\x0a\x02\x18\x08", false},
		"the last of two values":     {"\x08\x01\x08\x02", "\x08\x02\x08\x01", false},
		"payloads that are no proto": {"\xff1", "\xff2", false},
	} {
		if got := bytes.Equal(fingerprint(message(c.a)), fingerprint(message(c.b))); got != c.same {
			t.Errorf("%s: the same fingerprint: %v", name, got)
		}
	}
	const stored = "0406d033ec1ba8fd43539b3d949dcba3cbade226ec"
	if got := fmt.Sprintf("%x", fingerprint(message("\x18\x07\x10\x01\x0a\x02\x08\x02\x0a\x02\x08\x01"))); got != stored {
		t.Errorf("got %s, but claims have %s", got, stored)
	}
}

func FuzzFingerprint(f *testing.F) {
	var deep []byte
	for range 1000 {
		deep = protowire.AppendBytes([]byte{0x0a}, deep)
	}
	f.Add(deep)
	f.Add([]byte("\x00\x00\x00\x00\x01\xfe\xff\xff\xff\x0f"))
	f.Add([]byte("\x12\x04\x10\x02\x08\x01"))
	f.Fuzz(func(t *testing.T, payload []byte) {
		m := message(string(payload))
		if got := protoyekbar.Fingerprint()(m); len(got) != 21 || !bytes.Equal(m.Payload, payload) {
			t.Errorf("got %x, and the payload is now %x", got, m.Payload)
		}
	})
}

func TestHandlerAndFieldDecodeAlike(t *testing.T) {
	var got string
	handler := protoyekbar.Handler(func(_ context.Context, _ int, _ *yekbar.Message, v *wrapperspb.StringValue) error {
		got = v.GetValue()
		return nil
	})
	field := protoyekbar.Field((*wrapperspb.StringValue).GetValue)
	for _, prefix := range []string{"", "\x00\x00\x00\x00\x07\x00", "\x00\x00\x00\x00\x07\x04\x02\x00"} {
		m := message(prefix + "\x0a\x03tea")
		key, _ := field(m) // an error gives no key
		if err := handler(t.Context(), 0, m); err != nil || got != "tea" || key != "tea" {
			t.Errorf("%q: the handler got %q, and the field is %q: %v", m.Payload, got, key, err)
		}
	}
	tombstone := &yekbar.Message{Header: yekbar.Header{{Name: "yekbar-kafka-tombstone"}}}
	for m, want := range map[*yekbar.Message]string{message(`{"secret": 1}`): "StringValue", message("\x0a\x07secret\xff"): "UTF-8", tombstone: "Config.Ignore"} {
		if err := handler(t.Context(), 0, m); !yekbar.IsPermanent(err) || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%q: got %v, want a permanent error with %q, and without the payload", m.Payload, err, want)
		}
	}
}

func TestCopiesOfADeepStructHaveOneFingerprint(t *testing.T) {
	deep := structpb.NewNullValue()
	for range 100 {
		deep = structpb.NewStructValue(&structpb.Struct{Fields: map[string]*structpb.Value{"a": deep, "b": structpb.NewBoolValue(true)}})
	}

	fingerprints := map[string]bool{}
	for range 20 {
		payload, err := proto.Marshal(deep)
		if err != nil {
			t.Fatal(err)
		}
		fingerprints[string(protoyekbar.Fingerprint()(message(string(payload))))] = true
	}
	if len(fingerprints) != 1 {
		t.Errorf("20 copies have %d fingerprints", len(fingerprints))
	}
}

func TestFingerprintNeedsLittleMemory(t *testing.T) {
	m := message(strings.Repeat("\x10\x01\x08\x01", 250_000)) // the shortest fields, out of order
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	protoyekbar.Fingerprint()(m)
	runtime.ReadMemStats(&after)

	// It needs four times the payload. With the race detector, slices.Grow allocates twice.
	if times := int(after.TotalAlloc-before.TotalAlloc) / len(m.Payload); times > 8 {
		t.Errorf("it has allocated %d times the payload", times)
	}
}
