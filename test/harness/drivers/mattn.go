//go:build !nomattn

package drivers

// This driver's C code compiles for a minute, so make test leaves it out with the tag
// nomattn.
import _ "github.com/mattn/go-sqlite3" // registers a driver
