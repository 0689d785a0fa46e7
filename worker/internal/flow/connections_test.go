package flow

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
)

// An attempt that stayed asleep would keep its message and extend its lease, until the worker stops.
func TestTheEndOfALimitWakesThoseWhoWait(t *testing.T) {
	for name, next := range map[string]func(*ConnectionLimit){
		"a handler ends":        (*ConnectionLimit).Leave,
		"another attempt comes": func(l *ConnectionLimit) { l.Enter(nil, nil) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := NewConnectionLimit(time.Second)
				l.NoteBusy(&yekbar.BusyError{Handler: true, Connections: 2}, time.Now())
				l.Enter(nil, nil)

				entered := make(chan bool, 3)
				for range cap(entered) {
					go func() { entered <- l.Enter(t.Context().Done(), nil) }()
				}
				synctest.Wait()
				if len(entered) > 0 {
					t.Fatal("a second handler runs, although the limit is 1")
				}

				<-time.After(l.handlerErrLasts + time.Second)
				next(l)
				synctest.Wait()
				if len(entered) != cap(entered) {
					t.Errorf("after the end of the limit, %d of %d waiting attempts run", len(entered), cap(entered))
				}
			})
		})
	}
}
