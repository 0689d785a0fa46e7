// Package lookup finds a message by the ID or the key that a person knows, and tells what became
// of it. It only reads.
//
// A claim is stored under a key: the message's scope, source and ID together, or their hash if
// they are too long. A person often knows only the bare ID, and reading all claims is slow. So
// [Searcher.Keys] learns which scopes and sources a consumer uses, and tries the ID with each of
// them (claim_search.go).
//
// [Searcher.Story] does that for all consumers. A story is a tree: a request adds a message to the
// outbox, a consumer applies that message, and its handler plans an effect. The tree's edges come
// from links: rows that name the cause of a message or an effect. A story is made in four parts:
//
//	story_claims.go  finds the claims of an ID in all consumers
//	story_keys.go    finds the messages that have the text as their ordering key or subject
//	story_links.go   follows the links to causes and consequences
//	story_tree.go    arranges the findings, without I/O
package lookup
