package main

import (
	"fmt"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/yekbartest"
)

func TestAQuietSessionIsBilledOnce(t *testing.T) {
	p := newCarPark(t)
	p.send("reading", "s1", 1000)
	p.advance(10 * time.Minute)
	p.wantBills()

	p.advance(10 * time.Minute)
	p.wantSessions("idle", 1)
	p.wantBills("s1: 40 cents")

	p.advance(24 * time.Hour)
	p.wantBills("s1: 40 cents")
}

func TestReadingsKeepASessionOpen(t *testing.T) {
	p := newCarPark(t)
	for _, wh := range []int{1000, 3000, 2000} { // the last one is late
		p.send("reading", "s1", wh)
		p.advance(10 * time.Minute)
		p.wantSessions("open", 1)
	}

	p.advance(10 * time.Minute)
	p.wantBills("s1: 120 cents")
}

func TestAStopClosesASessionForGood(t *testing.T) {
	p := newCarPark(t)
	p.send("reading", "s1", 1000)
	p.advance(time.Minute)
	p.send("stop", "s1", 2000)
	p.wantBills("s1: 80 cents")
	p.advance(time.Hour)
	p.wantSessions("stopped", 1)

	p.send("reading", "s1", 1500)
	p.advance(time.Hour)
	p.wantSessions("stopped", 1)
	p.wantBills("s1: 80 cents")
}

func TestAStationThatWasOfflineBillsOnlyTheRest(t *testing.T) {
	p := newCarPark(t)
	p.send("reading", "s1", 1000)
	p.advance(time.Hour)

	p.send("reading", "s1", 2500)
	p.wantSessions("open", 1)
	p.advance(time.Hour)
	p.wantBills("s1: 40 cents", "s1: 60 cents")

	p.send("stop", "s1", 2500)
	p.wantSessions("stopped", 1)
	p.wantBills("s1: 40 cents", "s1: 60 cents")
}

func TestAStationRestartsItsCounter(t *testing.T) {
	p := newCarPark(t)
	p.send("reading", "s1", 1000)
	p.advance(time.Minute)

	p.counter = 0
	p.send("stop", "s1", 2000)
	p.wantBills("s1: 80 cents")
}

func TestAPauseClosesNoSessionThatGoesOn(t *testing.T) {
	const cars = 50
	p := newCarPark(t)
	allSend := func(wh int) {
		for car := range cars {
			p.send("reading", fmt.Sprint("car", car), wh)
		}
	}

	allSend(1000)
	p.send("reading", "quiet", 1000)
	p.wantSessions("open", cars+1)

	p.setPaused(true)
	for _, wh := range []int{2000, 3000, 4000} {
		p.advance(10 * time.Minute)
		allSend(wh)
	}
	p.wantSessions("open", cars+1)

	p.setPaused(false)
	p.wantSessions("open", cars)
	p.wantBills("quiet: 40 cents")
}

func TestALostAnswerChargesOnce(t *testing.T) {
	p := newCarPark(t)
	p.provider.losesFirstAnswer = true
	p.send("stop", "s1", 1000)
	p.advance(5 * time.Minute)

	p.wantBills("s1: 40 cents")
	if p.provider.calls != 2 {
		t.Errorf("the provider has got %d calls, want 2", p.provider.calls)
	}
}

// The events come twice, at once and in another order, and their transactions fail.
func TestEventsUnderFaults(t *testing.T) {
	t.Parallel()
	at := time.Now()
	yekbartest.Run(t, yekbartest.Fixture[pgx.Tx]{
		Messages: []*yekbar.Message{
			newEvent("reading", "s1", 1000, 1, at),
			newEvent("reading", "s2", 500, 2, at),
			newEvent("stop", "s1", 2000, 3, at),
		},
		WantOutputs: []string{
			`effect charge-card: {"session":"s1","card":"4242","cents":80}`,
			`timer idle key=s2: `,
		},
		New: func(t testing.TB) yekbartest.Instance[pgx.Tx] {
			pool := newDatabase(t)
			return yekbartest.Instance[pgx.Tx]{
				Store: pgxstore.New(pool, pgxstore.Config{Links: true}),
				Consumer: func(s yekbar.Store[pgx.Tx]) (*yekbar.Consumer[pgx.Tx], error) {
					app := service.New(s)
					consumer := addBilling(app, nil, nil, "http://127.0.0.1/charges") // no call is made
					return consumer, app.Err()
				},
				State: yekbartest.Rows(stdlib.OpenDBFromPool(pool), `SELECT * FROM sessions`),
			}
		},
	})
}
