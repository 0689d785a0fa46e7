// Package txsetting has the settings that Yekbar gives each of its transactions: how long it may
// be idle, and that its COMMIT waits for the disk.
package txsetting
