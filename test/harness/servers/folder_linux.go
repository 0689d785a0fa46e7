package servers

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
)

// KeepDataInMemory mounts a file system in memory over the folder of all runs. This process then
// has slots of its own, and leaves no data behind if it is killed. Programs and templates stay shared.
//
// It is for package island, which calls it in a private mount namespace, before the first server.
func KeepDataInMemory() error {
	base, err := baseFolder()
	if err != nil {
		return err
	}

	// An open folder can still be reached after a mount has hidden it.
	hidden, err := os.Open(base)
	if err != nil {
		return err
	}
	defer hidden.Close()
	if err := syscall.Mount("tmpfs", base, "tmpfs", 0, "mode=755"); err != nil {
		return fmt.Errorf("mount %s: %w", base, err)
	}

	for _, name := range []string{"templates", "bin"} {
		shared := fmt.Sprintf("/proc/self/fd/%d/%s", hidden.Fd(), name)
		own := filepath.Join(base, name)
		for _, dir := range []string{shared, own} {
			if err := os.MkdirAll(dir, 0o755); err != nil {
				return err
			}
		}
		if err := syscall.Mount(shared, own, "", syscall.MS_BIND, ""); err != nil {
			return fmt.Errorf("mount %s: %w", own, err)
		}
	}
	return nil
}
