// Package protoyekbar reads messages whose payload is protobuf:
//
//	config := yekbar.Config{
//		ID:          protoyekbar.Field((*pb.Price).GetEventId).ID,
//		OrderingKey: protoyekbar.Field((*pb.Price).GetSku),
//		Fingerprint: protoyekbar.Fingerprint(),
//	}
//	app := service.New(store)
//	app.Consume("prices", source, protoyekbar.Handler(setPrice), config)
//
// Leave ID out if the transport carries the ID.
//
// A payload may be in Confluent's format. Its schema ID is skipped, and no registry is asked.
package protoyekbar

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/yekbar-go/yekbar"
)

// A pointer is a type that protoc-gen-go has generated.
type pointer[T any] interface {
	*T
	proto.Message
}

// Handler returns a yekbar.Handler that decodes the payload and passes it to h. If that fails,
// the error is permanent. A payload of another type often decodes without an error, so choose
// among several types with yekbar.ByType.
func Handler[Tx, T any, P pointer[T]](h func(ctx context.Context, tx Tx, m *yekbar.Message, v P) error) yekbar.Handler[Tx] {
	return func(ctx context.Context, tx Tx, m *yekbar.Message) error {
		if len(m.Payload) == 0 && m.Header.Values(tombstoneHeader) != nil {
			return yekbar.Permanent(errTombstone)
		}
		v, err := decode[T, P](m)
		if err != nil {
			return yekbar.Permanent(err)
		}
		return h(ctx, tx, m, v)
	}
}

// tombstoneHeader is kafkabroker.TombstoneHeader. Importing it would bring in the Kafka client.
const tombstoneHeader = "yekbar-kafka-tombstone"

var errTombstone = errors.New("protoyekbar: the message is a Kafka tombstone, which would decode as zeros: " +
	"set yekbar.Config.Ignore to kafkabroker.Tombstone, or handle it before this handler")

// Field returns a yekbar.Field that decodes the payload and calls get, usually a generated
// getter. An enum gives the name of its value. An unset number gives "0", and an empty payload "".
func Field[T any, P pointer[T], V ~string | ~int32 | ~int64 | ~uint32 | ~uint64](get func(P) V) yekbar.Field {
	return func(m *yekbar.Message) (string, error) {
		v, err := decode[T, P](m)
		if err != nil || len(m.Payload) == 0 {
			return "", err
		}
		return fmt.Sprint(get(v)), nil
	}
}

func decode[T any, P pointer[T]](m *yekbar.Message) (P, error) {
	v := P(new(T))
	if err := proto.Unmarshal(unframe(m.Payload), v); err != nil {
		return nil, fmt.Errorf("protoyekbar: the payload is not protobuf of type %s: %w", proto.MessageName(v), err)
	}
	return v, nil
}

// unframe removes Confluent's prefix: a zero byte, four bytes with the ID of a schema, and a
// counted list of indices. Protobuf itself never begins with a zero byte.
func unframe(payload []byte) []byte {
	if len(payload) <= 5 || payload[0] != 0 {
		return payload
	}
	rest := payload[5:]
	count, size := binary.Varint(rest)
	for ; count > 0 && size > 0; count-- {
		rest = rest[size:]
		_, size = binary.Varint(rest)
	}
	if count != 0 || size <= 0 {
		return payload
	}
	return rest[size:]
}
