package broker

import "errors"

// ErrCredentials marks an [ErrOutage] in which the broker has refused the password or the key.
// A running process waits, because a secret may be in the middle of a rotation. A starting one
// doesn't. An adapter needs it only if it returns ErrOutage for such a refusal while it opens.
var ErrCredentials = errors.New("the credentials were refused")
