package demo

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// A totalsFile is the file of --totals. It is created at the beginning, so that
// a wrong path is found before the run. It gets its name only when it is
// complete.
type totalsFile struct {
	path string
	f    *os.File
}

func openTotals(path string) (*totalsFile, error) {
	if path == "" {
		return nil, nil
	}
	if info, err := os.Lstat(path); err == nil {
		switch {
		case info.Mode()&os.ModeSymlink != 0:
			// write would replace the link, and so could destroy /dev/stdout.
			return nil, fmt.Errorf("--totals: %s is a link; name the file itself", path)
		case !info.Mode().IsRegular():
			return nil, fmt.Errorf("--totals: %s is not a file", path)
		}
	}
	f, err := os.CreateTemp(filepath.Dir(path), ".yekbar-totals-*")
	if err != nil {
		if cause, ok := errors.AsType[*os.PathError](err); ok {
			err = cause.Err
		}
		return nil, fmt.Errorf("--totals %s: can't create a file there: %w", path, err)
	}
	return &totalsFile{path, f}, nil
}

func (t *totalsFile) write(r *Report) error {
	if t == nil {
		return nil
	}
	err := r.WriteTotals(t.f)
	if err == nil {
		err = t.f.Chmod(0o644)
	}
	err = errors.Join(err, t.f.Close())
	if err == nil {
		err = os.Rename(t.f.Name(), t.path)
	}
	if err != nil {
		return fmt.Errorf("--totals: %w", err)
	}
	return nil
}

// discard deletes the temporary file if write was not called.
func (t *totalsFile) discard() error {
	if t == nil {
		return nil
	}
	_ = t.f.Close() // fails if write has closed it
	if err := os.Remove(t.f.Name()); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("--totals: %w", err)
	}
	return nil
}
