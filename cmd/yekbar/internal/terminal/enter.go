package terminal

import (
	"bytes"
	"context"
	"io"
	"time"

	"github.com/yekbar-go/yekbar/internal/run/wait"
)

// OnEnter calls do for each line that in has, until in or ctx ends. A read of standard input can't
// be interrupted, so call it in a goroutine that ends with the program.
func OnEnter(ctx context.Context, in io.Reader, do func()) {
	runInBackground()
	typed := make([]byte, 4096)
	for ctx.Err() == nil {
		n, err := in.Read(typed)
		if bytes.ContainsRune(typed[:n], '\n') {
			do()
		}
		if inBackground(err) {
			wait.For(ctx, time.Second) // the shell's fg may bring the program back
		} else if err != nil {
			return
		}
	}
}
