// Package webhook tests webhooks with a sender that repeats requests, while the
// processes that receive them are killed.
package webhook
