// Package handlertx lets a store reach the running handler through a context. That must be the
// context, because it is all that a repository or a driver passes on.
//
//   - A repository finds the handler's transaction: see [Offer] and [Join].
//   - The guard of a pool refuses a handler's write past that transaction: see [CheckOutside].
//   - The store says when the attempt has its connection: see [Connected].
//
// The consumer's side of all three is an [Attempt].
package handlertx
