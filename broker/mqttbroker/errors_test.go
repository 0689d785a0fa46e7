package mqttbroker

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"testing"

	"github.com/eclipse/paho.golang/autopaho"
	"github.com/eclipse/paho.golang/paho"
	"github.com/eclipse/paho.golang/paho/session"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
)

// Every reason code of MQTT 5 (2.4) that a server can send in answer to a packet
// has a meaning.
func TestEveryReasonHasAMeaning(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		codes string
		of    func(reason) meaning
	}{
		"CONNACK":    {"\x00\x80\x81\x82\x83\x84\x85\x86\x87\x88\x89\x8a\x8c\x90\x95\x97\x99\x9a\x9b\x9c\x9d\x9f", func(r reason) meaning { return r.connect }},
		"SUBACK":     {"\x00\x01\x02\x80\x83\x87\x8f\x91\x97\x9e\xa1\xa2", func(r reason) meaning { return r.subscribe }},
		"PUBACK":     {"\x00\x10\x80\x83\x87\x90\x91\x97\x99", func(r reason) meaning { return r.publish }},
		"DISCONNECT": {"\x00\x80\x81\x82\x83\x87\x89\x8b\x8d\x8e\x8f\x90\x93\x94\x95\x96\x97\x98\x99\x9a\x9b\x9c\x9d\x9e\x9f\xa0\xa1\xa2", func(r reason) meaning { return r.disconnect }},
	} {
		for _, code := range []byte(test.codes) {
			if r := reasons[code]; r.name == "" || test.of(r) == unused {
				t.Errorf("0x%02x in a %s has no meaning", code, name)
			}
		}
	}
}

func TestConnectMeaning(t *testing.T) {
	t.Parallel()
	no := func(code byte) error {
		return autopaho.NewConnackError(errors.New("refused"), &paho.Connack{ReasonCode: code})
	}
	for _, test := range []struct {
		err  error
		want meaning
	}{
		{io.EOF, outage}, {context.DeadlineExceeded, outage}, {&net.OpError{Op: "dial", Err: errors.New("refused")}, outage}, {&net.DNSError{IsNotFound: true}, outage},
		{no(0x88), outage}, {no(0x89), outage}, {no(0x97), outage}, {no(0x9f), outage}, {no(0xff), outage},
		{no(0x84), permanent}, {no(0x85), permanent}, {no(0x86), permanent}, {no(0x87), permanent}, {no(0x8a), permanent},
		{&tls.CertificateVerificationError{Err: errors.New("unknown authority")}, permanent}, {tls.RecordHeaderError{Msg: "no TLS"}, permanent},
	} {
		if got := connectMeaning(fmt.Errorf("connecting: %w", test.err)); got != test.want {
			t.Errorf("%v means %d, want %d", test.err, got, test.want)
		}
	}
}

func TestPublishProblem(t *testing.T) {
	t.Parallel()
	answer := func(code byte) *paho.PublishResponse { return &paho.PublishResponse{ReasonCode: code} }
	for _, test := range []struct {
		answer *paho.PublishResponse
		err    error
		want   meaning
	}{
		{answer(0), nil, success}, {answer(0x10), nil, success},
		{answer(0x80), nil, failure}, {answer(0x83), nil, failure}, {answer(0xff), nil, failure},
		{answer(0x87), nil, outage}, {answer(0x91), nil, outage}, {answer(0x97), nil, outage},
		{answer(0x90), nil, permanent}, {answer(0x99), nil, permanent},
		{nil, autopaho.ConnectionDownError, outage}, {nil, session.ErrNoConnection, outage}, {nil, session.ErrPacketIdentifiersExhausted, outage},
		{nil, context.DeadlineExceeded, outage}, {nil, fmt.Errorf("%w: no", paho.ErrInvalidArguments), permanent},
	} {
		err := publishProblem(test.answer, test.err)
		got := failure
		switch {
		case err == nil:
			got = success
		case errors.Is(err, broker.ErrOutage):
			got = outage
		case yekbar.IsPermanent(err):
			got = permanent
		}
		if got != test.want {
			t.Errorf("%+v and %v mean %d (%v), want %d", test.answer, test.err, got, err, test.want)
		}
	}
	if err := publishProblem(answer(0x95), nil); !errors.Is(err, broker.ErrTooLarge) {
		t.Errorf("too large is %v", err)
	}
}

// A server that is down must not stop a client that has another one.
func TestOneServerOfTwoIsDown(t *testing.T) {
	t.Parallel()
	f := startFake(t, nil)
	c := f.config(&log{})
	c.Servers = []string{"mqtt://127.0.0.1:1", f.url}
	f.newSource(c)
}

// mochi-mqtt 2.7.9 confirms a message with the code of its QoS.
func TestAConfirmationWithTheCodeOfQoS1(t *testing.T) {
	t.Parallel()
	if err := publishProblem(&paho.PublishResponse{ReasonCode: 0x01}, nil); err != nil {
		t.Error(err)
	}
}
