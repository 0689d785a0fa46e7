// Package commands builds the program yekbar and runs it as its users do, with
// real servers. Some tests kill the servers meanwhile.
package commands
