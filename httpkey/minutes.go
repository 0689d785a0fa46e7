package httpkey

import (
	"net/http"
	"sync/atomic"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/records/minutes"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// figures are a Handler's counts for the package minutes. A request has failed if its
// transaction ended with an answer from 500 on. An answer from 400 to 499 counts nowhere.
type figures struct {
	writer                            *minutes.Writer
	applied, duplicates, failed, died atomic.Int64
}

func (f *figures) init(name string, backend storage.Backend, c Config, warnings func() []yekbar.Warning) {
	f.writer = minutes.New(minutes.Config{
		Store: backend, Off: c.NoMinutes, Kind: minutes.HTTP,
		Consumer: name, Release: c.Release, Logger: c.Logger.With("handler", name),
		Read: func() minutes.Reading {
			return minutes.Reading{
				Applied: f.applied.Load(), Duplicates: f.duplicates.Load(), Failed: f.failed.Load(), Died: f.died.Load(),
				Warnings: warnings(), Setup: minutes.Setup{Shared: map[string]string{"Retention": c.Retention.String()}},
			}
		},
	})
}

// count counts a request that the consumer has processed.
func (f *figures) count(m *yekbar.Message, x *exchange, result yekbar.Result, err error) {
	switch {
	case err == nil && result.Outcome == yekbar.Applied:
		f.applied.Add(1)
	case err == nil:
		f.duplicates.Add(1)
	case problemOf(err) == unclear:
		f.died.Add(1)
	case !rejected(x, err):
		f.failed.Add(1)
	}
	f.writer.Saw(m.Topic)
	f.writer.Touch()
}

// countRefused counts a request that has failed before its transaction, by no fault of its client.
func (f *figures) countRefused() {
	f.failed.Add(1)
	f.writer.Touch()
}

// rejected reports whether an error is answered with a status from 400 to 499.
func rejected(x *exchange, err error) bool {
	if p := problemOf(err); p != nil {
		return p.Status < http.StatusInternalServerError
	}
	return x.answer.means < http.StatusInternalServerError
}
