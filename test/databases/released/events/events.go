// Package events is a consumer of events whose ID is the number of their order. It is built
// unchanged against the libraries of the release, and against today's.
package events

import (
	"context"
	"errors"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/store/pgxstore"
)

// Run processes events, and returns their outcomes. An event is "ID,TYPE,ORIGIN,PAYLOAD". The
// handler ignores the type "created".
func Run(ctx context.Context, databaseURL string, events []string) (string, error) {
	pool, err := pgxstore.Open(ctx, databaseURL)
	if err != nil {
		return "", err
	}
	defer pool.Close()

	config := yekbar.Config{ID: yekbar.FromHeader("order").ID}
	consumer, err := yekbar.NewConsumer("events", pgxstore.New(pool, pgxstore.Config{}), handle, config)
	if err != nil {
		return "", err
	}

	var outcomes []string
	for _, event := range events {
		fields := strings.Split(event, ",")
		m := &yekbar.Message{Type: fields[1], Payload: []byte(fields[3])}
		m.Header.Add("order", fields[0])
		m.Header.Add(yekbar.OriginHeader, fields[2])

		switch result, err := consumer.Process(ctx, m); {
		case errors.As(err, new(*yekbar.ConflictError)):
			outcomes = append(outcomes, "conflict")
		case err != nil:
			return "", err
		default:
			outcomes = append(outcomes, result.Outcome.String())
		}
	}
	return strings.Join(outcomes, " "), nil
}

func handle(_ context.Context, _ pgx.Tx, m *yekbar.Message) error {
	if m.Type == "created" {
		return yekbar.ErrIgnored
	}
	return nil
}
