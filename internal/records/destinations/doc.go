// Package destinations remembers where the messages of an outbox go, and decides whether a relay
// may publish them. Any relay may get any message, so all relays of an outbox must agree.
//
// The first relay stores a [Record], and each relay compares itself with it before each lease:
//
//   - Two publishers have the same destination if they have an address in common. The record
//     collects their addresses, so hosts may come and go.
//   - If a publisher has no addresses, the program stands in for them.
//   - A program that the record knows may add routes. Relays without these routes then leave the
//     messages to it. If no relay takes them, the program was rolled back, and the routes go.
//   - Everything else is refused, until a person confirms it as a move.
//
// So one program that runs as two services must not differ by a route alone. While the service with
// the route is down, the other one looks like its rollback.
//
// A database that is restored to a time before a move needs the confirmation again.
//
// Records and refusals are entries of the audit log. They have addresses only as hashes, because
// the path of a webhook may be a secret.
package destinations
