package broker

// Addressed is an optional interface of a Publisher that can say where it publishes. A relay is
// refused if it would send a topic to another place than the outbox's earlier relays. Without
// addresses, only relays of different programs are told apart.
type Addressed interface {
	// Addresses returns the known names of the destination, such as its hosts and its
	// cluster's ID, without credentials. Publishers with a name in common have the same
	// destination, so one name must stay the same after a restart or a failover. Only hashes of
	// the names are stored. It returns nil if none is known, and doesn't ask the server.
	Addresses() []string
}

// Agreeing is an optional interface of a Source with settings that must be equal in all
// sources of its subscription. Workers warn if theirs differ for longer than a rollout.
type Agreeing interface {
	// SharedSettings returns these settings by name. They contain no secrets.
	SharedSettings() map[string]string
}
