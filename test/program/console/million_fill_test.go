package console_test

import (
	"fmt"
	"strings"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/schema"
)

// This file fills in backlogs in which no two messages have the same ordering key or the same cause.

// fewRows is how many messages are changed by the commands that take a transaction for each. These
// are the oldest ones: they have the topic "few", and have died more than a year ago.
const fewRows = 1000

// ownKeyHash is sqlvalue.HashKey of a row's own ordering key, in SQL.
func (b backlog) ownKeyHash() string {
	if b.dialect == schema.PostgreSQL {
		return "substring(sha256(CONCAT('key-', i)::bytea) FOR 16)"
	}
	return "UNHEX(LEFT(SHA2(CONCAT('key-', i), 256), 32))"
}

// ownError is a list with one error. It spells the row's number in letters, because a cause
// ignores digits.
func (b backlog) ownError() string {
	var letters []string
	for unit := 1; unit < 10_000_000; unit *= 10 {
		digit := fmt.Sprintf("CAST(FLOOR(i / %d) AS INTEGER) %% 10", unit)
		letters = append(letters, "SUBSTR('ghjklmnpqr', 1 + "+digit+", 1)")
	}
	padding := strings.Repeat(" and so on", *errorPadding/10)
	return `CONCAT('["reserve the stock: warehouse ', ` + strings.Join(letters, ", ") + `, ' has no such article` + padding + `"]')`
}

// ownEvent is like event. The IDs are name-0, name-1 and so on.
func (b backlog) ownEvent(name string) []string {
	return []string{
		"topic", fmt.Sprintf("CASE WHEN i < %d THEN 'few' ELSE 'orders' END", fewRows),
		"ordering_key", "CONCAT('key-', i)", "key_hash", b.ownKeyHash(),
		"event_id", "CONCAT('" + name + "-', i)", "event_source", "''", "event_type", "'order.placed'", "event_subject", "''",
		"headers", "'[]'", "payload", b.bytes(filledPayload()[:200]),
		"attempts", "1", "errors", b.ownError(),
	}
}

// holdDistinct inserts held messages with their claims.
func (b backlog) holdDistinct(n int, consumer string, state yekbar.State, reason string) {
	const day = 24 * 60 * 60
	claim := []string{"consumer_name", b.text(consumer), "message_id", "CONCAT('" + string(state) + "-', i)", "state", b.text(string(state))}
	b.insert(n, schema.ProcessedMessages, claim...)

	due := "NULL"
	if state == yekbar.StateParked {
		due = b.ago(fmt.Sprint(-day))
	}
	age := fmt.Sprintf("CASE WHEN i < %d THEN %d ELSE %d END", fewRows, 400*day, 2*day)
	columns := append(b.ownEvent(string(state)), "reason", b.text(reason), "ordered", "TRUE", "due_at", due, "held_at", b.ago(age))
	b.insert(n, schema.HeldMessages, append(columns, claim...)...)
}

// fillDead inserts dead letters of "inventory", and a few parked messages behind them.
func (b backlog) fillDead(n int) {
	b.holdDistinct(n, "inventory", yekbar.StateDead, yekbar.ReasonAttempts)
	b.holdDistinct(fewRows/10, "inventory", yekbar.StateParked, yekbar.ReasonBehindKey)
}

// fillEffects inserts unknown calls of the effect "charge".
func (b backlog) fillEffects(n int) {
	must.Succeed(b, whole.Backend(b.store).Register(b.Context(), storage.Registration{Consumer: "charge", Subscription: effect.Subscription}))
	b.holdDistinct(n, "charge", yekbar.StateDead, yekbar.ReasonUnknown)
	b.insert(n, schema.EffectCalls, "consumer_name", "'charge'", "message_id", "CONCAT('dead-', i)", "calls", "1", "begun_at", b.ago("900"), "called_at", b.ago("900"))
}

// fillOutbox inserts dead letters of the outbox, each of which holds its ordering key.
func (b backlog) fillOutbox(n int) {
	b.insert(n, schema.OutboxMessages, append(b.ownEvent("outgoing"), "lane", "n % 64", "state", "'dead'")...)
	b.insert(n, schema.OutboxKeys, "key_hash", b.ownKeyHash(), "lane", "n % 64", "dead", "TRUE")
}
