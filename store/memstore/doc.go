// Package memstore is a yekbar.Store in memory, for tests. Nothing is durable.
// It follows every rule of a store in little code, so it is also the place
// to read what the rules mean. Begin with Attempt in backend.go, which writes the claims,
// calls the handler and commits.
//
//	store := memstore.New()
//	consumer, err := yekbar.NewConsumer("inventory", store, func(ctx context.Context, tx *memstore.Tx, m *yekbar.Message) error {
//		return tx.Put("last", m.Payload)
//	}, yekbar.Config{})
//
// Handlers read and write keys and values in a transaction. A transaction sees
// its own writes; others see them after COMMIT. If another transaction has
// changed a key since this one read it, COMMIT fails with yekbar.ErrTransient,
// as it does in a database at the isolation level SERIALIZABLE. A transaction
// never waits for another one's keys. It waits for claims, and, in an ordered
// outbox, for ordering keys.
//
// The store's clock is time.Now, so a test with testing/synctest reaches the end of a delay, a lease or
// a retention without waiting.
package memstore
