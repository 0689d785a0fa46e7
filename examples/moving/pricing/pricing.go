// Package pricing is the business code of the programs before and after. It doesn't know Yekbar.
package pricing

//go:generate protoc --go_out=. --go_opt=paths=source_relative price.proto

import (
	"context"

	"github.com/jackc/pgx/v5/pgconn"
)

// A DB runs the statements of a repository.
type DB interface {
	Exec(ctx context.Context, sql string, args ...any) (pgconn.CommandTag, error)
}

// A Service keeps the prices, and books each change.
type Service struct {
	prices   prices
	bookings bookings
}

// New builds the service and its repositories.
func New(db DB) *Service { return &Service{prices{db}, bookings{db}} }

// Change must run once for each event, and in order for each article.
func (s *Service) Change(ctx context.Context, e *PriceChanged) error {
	if err := s.prices.set(ctx, e.GetSku(), e.GetCents()); err != nil {
		return err
	}
	return s.bookings.add(ctx, e)
}

type prices struct{ db DB }

func (r prices) set(ctx context.Context, sku string, cents int64) error {
	_, err := r.db.Exec(ctx, `INSERT INTO prices VALUES ($1, $2) ON CONFLICT (sku) DO UPDATE SET cents = $2`, sku, cents)
	return err
}

type bookings struct{ db DB }

func (r bookings) add(ctx context.Context, e *PriceChanged) error {
	_, err := r.db.Exec(ctx, `INSERT INTO bookings VALUES ($1, $2, $3)`, e.GetId(), e.GetSku(), e.GetCents())
	return err
}
