// Package httppool keeps new HTTP requests out of connections that may have gone silent.
//
// If a host vanishes, net/http goes on sending requests into its HTTP/2 connection until the kernel
// gives that up, after 15 minutes. Over HTTP/1, each idle connection swallows one request. Nobody
// knows afterwards whether such a request has arrived.
//
// So if a server owes an answer and has given none for a second, new requests get new connections.
// If the server is only slow, that costs a handshake. If it is gone, the handshake fails, and the
// request was certainly not sent. Running requests keep their connections and their whole time.
//
// The pings of net/http can't do this. Requests still enter a connection while its ping is
// unanswered, a lost ping ends all running requests, and some servers hang up after a few pings.
//
// An http.Transport can't be told to avoid a connection. So the new connections belong to a copy of
// the transport. The transport itself is never changed, because other code may share it.
package httppool
