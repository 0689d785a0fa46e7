package database

import (
	"context"
	"errors"
	"net"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar/internal/run/wait"
)

type pipeSocket struct{ net.Conn }

func (pipeSocket) SyscallConn() (syscall.RawConn, error) { return nil, errors.ErrUnsupported }

func TestAConnectionWaitsAsLongAsItsServerAnswersLogins(t *testing.T) {
	for name, c := range map[string]struct {
		statement, loginsEnd, wantAfter time.Duration
		want                            error
	}{
		"a slow statement":              {time.Hour, 2 * time.Hour, time.Hour, nil},
		"a silent server":               {time.Hour, 0, 35 * time.Second, ErrSilent},
		"silence in a slow statement":   {time.Hour, 10 * time.Minute, 10*time.Minute + loginPatience, ErrSilent},
		"an answer during a vain login": {30 * time.Second, 0, 30 * time.Second, nil},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				client, server := net.Pipe()
				answer := time.AfterFunc(c.statement, func() { _, _ = server.Write([]byte{1}) })
				defer answer.Stop()

				command, cancel := context.WithCancelCause(t.Context())
				conn := &watchedConn{socket: pipeSocket{client}, onSilence: cancel, serverAnswers: func() bool {
					if time.Since(began) < c.loginsEnd {
						return true
					}
					wait.For(t.Context(), loginPatience)
					return false
				}}

				_, err := conn.Read(make([]byte, 1))
				if took := time.Since(began); took != c.wantAfter || !errors.Is(err, c.want) {
					t.Errorf("after %v the error is %v, want %v after %v", took, err, c.want, c.wantAfter)
				}

				wait.For(t.Context(), time.Minute)
				if conn.givenUp.Load() != (c.want != nil) || !errors.Is(context.Cause(command), c.want) {
					t.Errorf("given up: %v; the command's end: %v", conn.givenUp.Load(), context.Cause(command))
				}
			})
		})
	}
}
