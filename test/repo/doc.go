// Package repo has only tests. They check the repository itself: that the documents
// fit the code, and that each package imports only what docs/inside/architecture.md allows.
package repo
