// Package cloudevents reads and writes CloudEvents 1.0 for broker adapters. Yekbar's adapters call
// it for you. Import it if you write an adapter, or receive messages in a loop of your own.
//
// CloudEvents is a standard for the metadata of messages. An event has
// attributes, such as id and source, and data. It can be sent in two modes:
//
//   - Binary mode: each attribute is a header, and the payload is the data.
//   - Structured mode: the payload is a JSON object with the attributes and the
//     data.
//
// The attributes id, source, type, subject and time are the fields of a
// [yekbar.Message] with the same names. The attribute partitionkey is its
// OrderingKey. Other attributes are headers. A [Binding] says how a transport
// names and encodes attributes in headers:
//
//	b := cloudevents.NATS
//	m := yekbar.Message{Header: header, Payload: payload} // as the transport has them
//	structured, err := b.ReadMessage(&m)                  // sets ID, Source, …
//
// If attributes contradict each other, reading is an error and nothing is
// guessed. Examples are two different ids, invalid UTF-8, or bytes after the
// JSON object.
package cloudevents
