// Package storage has the contract between Yekbar and its stores. It is not for users: they call the
// few methods of pgxstore.Store, sqlstore.Store and memstore.Store.
//
// A store has three parts, and must have all of each:
//
//   - yekbar.Store runs a handler's transaction. It is public, because its type of transaction is
//     the handler's.
//   - [Session] writes Yekbar's rows in that transaction.
//   - [Backend] does everything else. The store's method Unwrap returns it, and [Of] finds it.
//
// An interface is optional only where stores really differ. memstore has no database, so it is no
// [SQLStore], [Migrator], [StatementStore] or yekbar.StandbyStore. sqlstore has no [UndoSession], and
// only pgxstore's queue is an outboxtable.Listener.
//
// To add a method, put it into the part of Backend that has its subject. The compiler then asks for
// it in memstore and sqlstore; pgxstore gets it from sqlstore. Give it a check in storetest.
//
// The comments name the errors of the root package without its prefix.
package storage
