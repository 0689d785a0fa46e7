// Package sdkevents tests adapters with the official CloudEvents SDK. It has events
// for the SDK to send, and compares events with messages.
package sdkevents

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2"

	"github.com/yekbar-go/yekbar"
)

// bound is how long an event may take to arrive.
const bound = 60 * time.Second

// tenant is an extension attribute for which a message has no field.
const tenant = "tenant"

// All returns events. Each has its own combination of ID and source.
func All(t testing.TB) []cloudevents.Event {
	t.Helper()
	return []cloudevents.Event{
		event(t, "m-1", "/shop", "application/json", map[string]int{"units": 3}),
		event(t, "50%", "/shop", "text/plain", "three"),
		event(t, "50%25", "/shop", "text/plain", "three"),
		event(t, "a/b", "https://shop.example/a%20b", "image/png", []byte{0, 0xff}),
		event(t, "a%2Fb", "https://shop.example/a%20b", "image/png", []byte{0, 0xff}),
		event(t, "é €", "https://shop.example/a%2Fb", "application/json", []int{}),
	}
}

func event(t testing.TB, id, source, contentType string, data any) cloudevents.Event {
	t.Helper()
	e := cloudevents.NewEvent()
	e.SetID(id)
	e.SetSource(source)
	e.SetType("order.placed")
	e.SetSubject("article 7")
	e.SetTime(time.Date(2026, 2, 3, 4, 5, 6, 700, time.UTC))
	e.SetExtension("partitionkey", "k")
	e.SetExtension(tenant, "t-1")
	if err := e.SetData(contentType, data); err != nil {
		t.Fatal(err)
	}
	return e
}

// Same fails the test if the message and the event differ.
func Same(t testing.TB, m *yekbar.Message, e *cloudevents.Event) {
	t.Helper()
	if m.ID != e.ID() || m.Source != e.Source() || m.Type != e.Type() || m.Subject != e.Subject() || !m.Time.Equal(e.Time()) ||
		m.OrderingKey != text(e.Extensions()["partitionkey"]) || extension(m) != text(e.Extensions()[tenant]) ||
		string(m.Payload) != string(e.Data()) || m.Header.Get("content-type") != e.DataContentType() {
		t.Errorf("the event is\n%s\nbut the message is %+v, want the same content", e, m)
	}
}

func text(extension any) string {
	if extension == nil {
		return ""
	}
	return fmt.Sprint(extension)
}

func extension(m *yekbar.Message) string {
	for _, f := range m.Header {
		if name := strings.ToLower(f.Name); name == "ce-"+tenant || name == "ce_"+tenant {
			return string(f.Value)
		}
	}
	return ""
}

// Different fails the test if an earlier message has the same identity. It collects
// the identities in seen.
func Different(t testing.TB, m *yekbar.Message, seen map[string]bool) {
	t.Helper()
	id, err := m.Identity()
	if err != nil || seen[id] {
		t.Errorf("message %q from source %q has the identity %q and error %v, want an identity that no other message has", m.ID, m.Source, id, err)
	}
	seen[id] = true
}

// Modes has the content modes in which the SDK can send, by name.
var Modes = map[string]func(context.Context) context.Context{
	"binary": cloudevents.WithEncodingBinary, "structured": cloudevents.WithEncodingStructured,
}

// Receive returns a channel with the events that the SDK receives through a
// protocol, until the test ends.
func Receive(t testing.TB, protocol any) <-chan cloudevents.Event {
	t.Helper()
	client, err := cloudevents.NewClient(protocol)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	came, ended := make(chan cloudevents.Event, 10), make(chan error, 1)
	go func() { ended <- client.StartReceiver(ctx, func(e cloudevents.Event) { came <- e }) }()
	t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Errorf("the SDK's receiver ended with error %v, want none", err)
		}
	})
	return came
}

// Next returns the next event that the SDK receives, and checks that it is valid.
func Next(t testing.TB, came <-chan cloudevents.Event) *cloudevents.Event {
	t.Helper()
	select {
	case e := <-came:
		if err := e.Validate(); err != nil {
			t.Error(err)
		}
		return &e
	case <-time.After(bound):
		t.Fatalf("the SDK received no event within %v", bound)
		return nil
	}
}
