// Package nats tests natsbroker with real servers. It also tests every store with a broker
// and worker processes.
package nats
