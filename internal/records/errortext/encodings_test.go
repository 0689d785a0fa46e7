package errortext

import (
	"bytes"
	"compress/gzip"
	"crypto/sha512"
	"encoding/base64"
	"errors"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
)

func TestAValueIsHiddenInEveryEncoding(t *testing.T) {
	const value = "dark teal"
	const text = `{"colour": "` + value + `"}`
	const protobuf = "\x0a\x09" + value + "b\x02xy" // the tag of the next field is a letter

	var zipped bytes.Buffer
	zipper := gzip.NewWriter(&zipped)
	must.Get(zipper.Write([]byte(text)))
	must.Succeed(t, zipper.Close())
	inBase64 := base64.StdEncoding.EncodeToString([]byte(protobuf))
	random := sha512.Sum512(nil)

	for encoding, payload := range map[string]string{
		"protobuf":                      protobuf,
		"protobuf that looks like text": "\x0a\x09" + value + "(7",
		"a part of a long text":         "\x0aa" + value + strings.Repeat(".", 'a'-len(value)),
		"Avro in Confluent's frame":     "\x00\x00\x00\x00\x07\x12" + value + "T",
		"JSON in Confluent's frame":     "\x00\x00\x00\x00\x07" + text,
		"MessagePack":                   "\x92\xa9" + value + "A",
		"CBOR":                          "\xa1fcolouri" + value,
		"gzip":                          zipped.String(),
		"base64":                        inBase64,
		"base64 in JSON":                `{"data": "` + inBase64 + `"}`,
		"UTF-16":                        strings.Join(strings.Split(text, ""), "\x00") + "\x00",
		"a form":                        "colour=dark+teal",
		"encrypted":                     string(random[:]),
	} {
		for _, failure := range []string{"mix paint: no colour " + value, "mix paint: unknown colour: " + value} {
			shown := Pattern(Stamped(errors.New(failure), &yekbar.Message{Payload: []byte(payload)}, ""))
			if strings.Contains(shown, "dark") || strings.Contains(shown, "teal") || !strings.HasPrefix(shown, "mix paint: ") {
				t.Errorf("%s: viewers see %q", encoding, shown)
			}
		}
	}
}

func TestABinaryPayloadLeavesTheOtherWords(t *testing.T) {
	const failure = "load the customer: no rows in result set"
	payload := "\x0a\x08download\x12\x0ain the box"
	if shown := Pattern(Stamped(errors.New(failure), &yekbar.Message{Payload: []byte(payload)}, "")); shown != failure {
		t.Errorf("viewers see %q", shown)
	}
}

func FuzzEncodings(f *testing.F) {
	f.Add("no colour teal", []byte("\x0a\x04teal"))
	f.Add("ü: ü", []byte("\xff\xfe\xfc\x00"))
	f.Fuzz(func(t *testing.T, text string, payload []byte) {
		for _, found := range findData(text, &yekbar.Message{Payload: payload}) {
			if found.Begin > found.End || found.End > len(text) {
				t.Errorf("%v is no part of the text", found)
			}
		}
	})
}
