// Package outbox tests the outbox's relay on real databases and brokers.
package outbox
