//go:build !nomattn

package drivers

// This driver's C code compiles for a minute, so the short tests leave it out with the tag
// nomattn. The long tests have it.
import _ "github.com/mattn/go-sqlite3" // registers a driver
