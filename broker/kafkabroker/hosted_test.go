package kafkabroker

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
)

// A hostedServer imitates a product that speaks only a part of Kafka's protocol. It has the topic
// "orders", creates no other, and refuses compressed messages.
type hostedServer struct {
	// describes is its answer to DescribeConfigs, which has no settings. nil: it lacks the request.
	describes *kerr.Error
	// full is its answer to all messages, unless it is nil.
	full *kerr.Error

	address *net.TCPAddr
}

// start returns the URL of the topic.
func (h hostedServer) start(t *testing.T) string {
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	h.address = listener.Addr().(*net.TCPAddr)

	var serving sync.WaitGroup
	t.Cleanup(func() {
		_ = listener.Close()
		serving.Wait()
	})
	serving.Go(func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			serving.Go(func() { h.serve(conn) })
		}
	})
	return "kafka://" + h.address.String() + "/orders"
}

// serve answers until the client closes the connection.
func (h hostedServer) serve(conn net.Conn) {
	defer conn.Close()
	var size int32
	for binary.Read(conn, binary.BigEndian, &size) == nil {
		frame := make([]byte, size)
		if _, err := io.ReadFull(conn, frame); err != nil {
			return
		}

		// The header has the kind of request, its version, its number and the client's name.
		request := kmsg.RequestForKey(int16(binary.BigEndian.Uint16(frame)))
		request.SetVersion(int16(binary.BigEndian.Uint16(frame[2:])))
		number, body := frame[4:8], frame[10+binary.BigEndian.Uint16(frame[8:]):]
		_ = request.ReadFrom(body) // only ApiVersions has a longer header, and its body doesn't matter

		answer := h.answer(request).AppendTo(bytes.Clone(number))
		_, _ = conn.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(answer))), answer...))
	}
}

func (h hostedServer) answer(request kmsg.Request) kmsg.Response {
	response := request.ResponseKind()
	switch r := response.(type) {
	case *kmsg.ApiVersionsResponse:
		offered := map[kmsg.Key]int16{kmsg.ApiVersions: r.Version, kmsg.Metadata: 5, kmsg.InitProducerID: 1, kmsg.Produce: 7}
		if h.describes != nil {
			offered[kmsg.DescribeConfigs] = 2
		}
		for key, version := range offered {
			r.ApiKeys = append(r.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: key.Int16(), MaxVersion: version})
		}
	case *kmsg.MetadataResponse:
		r.Brokers = []kmsg.MetadataResponseBroker{{Host: h.address.IP.String(), Port: int32(h.address.Port)}}
		r.ControllerID = 0
		r.Topics = []kmsg.MetadataResponseTopic{{Topic: new("orders"), Partitions: make([]kmsg.MetadataResponseTopicPartition, 1)}}
	case *kmsg.InitProducerIDResponse:
		r.ProducerID = 1
	case *kmsg.DescribeConfigsResponse:
		r.Resources = []kmsg.DescribeConfigsResponseResource{{ErrorCode: h.describes.Code, ResourceName: "orders"}}
	case *kmsg.ProduceResponse:
		code := h.produce(request.(*kmsg.ProduceRequest))
		r.Topics = []kmsg.ProduceResponseTopic{{Topic: "orders", Partitions: []kmsg.ProduceResponseTopicPartition{{ErrorCode: code}}}}
	}
	return response
}

func (h hostedServer) produce(request *kmsg.ProduceRequest) (code int16) {
	const compressionBits = 0b111
	var batch kmsg.RecordBatch
	switch {
	case h.full != nil:
		return h.full.Code
	case batch.ReadFrom(request.Topics[0].Partitions[0].Records) != nil, batch.Attributes&compressionBits != 0:
		return kerr.UnsupportedForMessageFormat.Code
	}
	return 0
}

// publishLarge publishes a message that is large enough to be compressed.
func publishLarge(t *testing.T, url string) error {
	t.Helper()
	p, err := OpenPublisher(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = p.Close(t.Context()) }()
	return p.Publish(t.Context(), []*yekbar.Message{{ID: "1", Topic: "orders", Payload: make([]byte, 2000)}})
}

// errNone has the code of an answer that has succeeded.
var errNone = new(kerr.Error)

func TestAServerThatRefusesCompression(t *testing.T) {
	t.Parallel()
	url := hostedServer{describes: errNone}.start(t)
	if err := publishLarge(t, url); err == nil || !strings.Contains(err.Error(), "add compression=none") {
		t.Errorf("got %v, want an error that names the option", err)
	}
	if err := publishLarge(t, url+"?compression=none"); err != nil {
		t.Error(err)
	}
}

func TestAFullServerIsAnOutage(t *testing.T) {
	t.Parallel()
	for _, full := range []*kerr.Error{kerr.PolicyViolation, kerr.KafkaStorageError} {
		url := hostedServer{describes: errNone, full: full}.start(t)
		if err := publishLarge(t, url+"?timeout=1s"); !errors.Is(err, broker.ErrOutage) {
			t.Errorf("%s became %v, want an outage", full.Message, err)
		}
	}
}

func TestAServerThatTellsNoSettings(t *testing.T) {
	t.Parallel()
	for name, describes := range map[string]*kerr.Error{
		"no request": nil, "no right": kerr.TopicAuthorizationFailed, "a refusal": kerr.PolicyViolation, "an empty answer": errNone,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			url := hostedServer{describes: describes}.start(t)
			if err := publishLarge(t, url+"?compression=none"); err != nil {
				t.Error(err)
			}

			opened, err := OpenSource(t.Context(), url+"/inventory")
			if err != nil {
				t.Fatal(err)
			}
			source := opened.(*Source)
			defer func() { _ = source.Close(t.Context()) }()
			if _, err := source.KeepsLonger(t.Context(), time.Hour); !errors.Is(err, errors.ErrUnsupported) {
				t.Errorf("KeepsLonger returned %v, want ErrUnsupported", err)
			}
			if _, err := source.Risks(t.Context()); describes != errNone && !errors.Is(err, errors.ErrUnsupported) {
				t.Errorf("Risks returned %v, want ErrUnsupported", err)
			}
		})
	}
}

func TestAServerThatCreatesNoTopics(t *testing.T) {
	t.Parallel()
	url := hostedServer{describes: errNone}.start(t)
	source, err := OpenSource(t.Context(), url+"/inventory?ensure=true")
	if err != nil {
		t.Fatal(err)
	}
	_ = source.Close(t.Context())

	if _, err := OpenSource(t.Context(), url+",returns/inventory?ensure=true"); err == nil || !strings.Contains(err.Error(), "can't be created") {
		t.Errorf("got %v, want the error of the missing topic", err)
	}
}
