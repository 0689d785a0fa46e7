package sqlbroker

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/store/schema"
)

var _ broker.Distinct = (*Source)(nil)

// QueueIDs implements broker.Distinct. There is no ID without the right to read the table
// installation.
func (s *Source) QueueIDs() []string { return slices.Clone(s.queueIDs) }

// places has expressions that tell a database from its copies, which have the same installation.
var places = map[schema.Dialect]string{
	schema.PostgreSQL: "(SELECT system_identifier FROM pg_control_system()) || ' ' || current_database()",
	schema.MariaDB:    "CONCAT_WS(' ', @@hostname, @@port, DATABASE())",
	schema.SQLite:     "(SELECT file FROM pragma_database_list WHERE name = 'main')",
}

func (b *Broker) readQueueIDs(ctx context.Context, queue string) []string {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	var installation, place string
	text := "SELECT id, " + places[b.dialect] + " FROM " + b.names.Table(b.dialect, schema.Installation)
	if b.db.QueryRowContext(ctx, text).Scan(&installation, &place) != nil {
		return nil // receiving works without it
	}
	return []string{fmt.Sprintf("sql %s %q %s %q", installation, place, b.table, queue)}
}
