package sqlstore

import (
	"context"
	"database/sql"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar/internal/storage/sqlvalue"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

// savedAtOnce is how many positions one statement saves at most.
const savedAtOnce = 200

// SavePositions implements storage.Backend.
func (s *backend) SavePositions(ctx context.Context, consumer string, positions map[string]string) error {
	if len(positions) == 0 {
		return nil
	}
	err := s.ownTx(ctx, func(t *transaction) (commit bool, err error) {
		// All processes lock the rows in the same order, so none waits for ever.
		for some := range slices.Chunk(slices.Sorted(maps.Keys(positions)), savedAtOnce) {
			if err := t.savePositions(consumer, some, positions); err != nil {
				return false, err
			}
		}
		return true, nil
	})
	if err != nil {
		return fmt.Errorf("sqlstore: save the positions of consumer %q: %w", consumer, err)
	}
	return nil
}

func (t *transaction) savePositions(consumer string, partitions []string, positions map[string]string) error {
	var args []any
	for _, p := range partitions {
		args = append(args, consumer, sqlvalue.EncodeText(p), sqlvalue.EncodeText(positions[p]))
	}
	d := t.store.sql
	return t.Exec(query.Clauses(
		"INSERT INTO "+t.store.sql.Table(schema.Positions)+" (consumer_name, partition_name, position)",
		"VALUES "+strings.TrimSuffix(strings.Repeat("(?, ?, ?), ", len(partitions)), ", "),
		d.OnConflict("consumer_name, partition_name")+"position = "+d.NewValue("position")+", saved_at = "+d.Now(),
	), args...)
}

// Positions implements storage.Backend.
func (s *backend) Positions(ctx context.Context, consumer string) (map[string]string, error) {
	positions := make(map[string]string)
	err := s.read(ctx, func(rows *sql.Rows) error {
		var partition, position string
		err := rows.Scan(query.Encoded(&partition), query.Encoded(&position))
		positions[partition] = position
		return err
	}, query.Clauses("SELECT partition_name, position", "FROM "+s.sql.Table(schema.Positions), query.OfConsumer), consumer)
	if err != nil {
		return nil, fmt.Errorf("sqlstore: read the positions of consumer %q: %w", consumer, err)
	}
	return positions, nil
}
