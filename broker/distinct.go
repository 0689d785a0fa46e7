package broker

// Distinct is an optional interface of a Source that can tell its queues from those of the
// same name on another broker. Two consumers of one queue would each get a part of the
// messages, so a worker refuses to be the second. It can't if the two share neither database
// nor process, or if they reach RabbitMQ or MQTT at different addresses.
type Distinct interface {
	// QueueIDs returns an ID for each queue, durable, or topic of a group. Two sources have
	// an ID in common only if they take messages away from each other. It asks no server.
	// An ID has no credentials, and the database stores only its hash.
	QueueIDs() []string
}
