package inputfile

import (
	"fmt"
	"io"
	"os"
)

// MaxFile is the size in bytes up to which a file is read as a whole.
const MaxFile = 128 << 20

var errTooLarge = fmt.Errorf("it is larger than the limit of %d MiB; is it the right file?", MaxFile>>20)

// ReadAll is io.ReadAll for up to MaxFile bytes.
func ReadAll(r io.Reader) ([]byte, error) {
	b, err := io.ReadAll(io.LimitReader(r, MaxFile))
	if len(b) == MaxFile {
		if n, _ := io.ReadFull(r, make([]byte, 1)); n > 0 {
			return nil, errTooLarge
		}
	}
	return b, err
}

// ReadFile is os.ReadFile for up to MaxFile bytes.
func ReadFile(name string) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if info, err := f.Stat(); err == nil && info.Size() > MaxFile {
		return nil, errTooLarge
	}
	return ReadAll(f) // a pipe or a device has no size
}
