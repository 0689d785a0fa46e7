package servers

import "testing"

// Kcat returns the path of kcat, a program that produces with librdkafka.
func Kcat(t testing.TB) string {
	t.Helper()
	program, ok := find("kcat")
	if !ok {
		need(t, &MissingError{Kind: "kcat", What: "no program kcat in PATH", Package: "kcat"})
	}
	return program
}
