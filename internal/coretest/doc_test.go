// Package coretest has the tests of the root package. They use only its exported API, so they need
// not stand in the repository's top folder. The examples stay there, because go doc shows them.
package coretest
