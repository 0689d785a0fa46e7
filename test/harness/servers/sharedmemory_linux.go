package servers

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
)

// removeSharedMemory removes the small System V segment with which a killed
// PostgreSQL had locked its data folder. The next start with the same data would
// remove it. Without such a start it would stay until the machine restarts. Its key
// and ID are in line seven of postmaster.pid.
func removeSharedMemory(data string) error {
	b, err := os.ReadFile(filepath.Join(data, "postmaster.pid"))
	if errors.Is(err, fs.ErrNotExist) {
		return nil // the server was shut down and has removed it
	}
	if err != nil {
		return err
	}
	lines := strings.Split(string(b), "\n")
	if len(lines) < 7 {
		return nil // the server was killed before it had a segment
	}
	fields := strings.Fields(lines[6])
	if len(fields) != 2 {
		return nil
	}
	id, err := strconv.Atoi(fields[1])
	if err != nil {
		return fmt.Errorf("read the shared memory ID in %s: %w", filepath.Join(data, "postmaster.pid"), err)
	}
	const ipcRemove = 0 // IPC_RMID, see shmctl(2)
	if _, _, errno := syscall.Syscall(syscall.SYS_SHMCTL, uintptr(id), ipcRemove, 0); errno != 0 && errno != syscall.EINVAL && errno != syscall.EIDRM {
		return fmt.Errorf("remove shared memory segment %d: %w", id, errno)
	}
	return nil
}
