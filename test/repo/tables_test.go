package repo

import (
	"fmt"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/internal/catalog/tables"
	"github.com/yekbar-go/yekbar/internal/probe/generated"
)

// rowOf says what one row of each table is.
var rowOf = map[string]string{
	"processed_messages": "a claim. Its primary key is the consumer's name with the message's ID.",
	"held_messages":      "a parked message, a dead letter, a timer, or an effect that is not done yet",
	"results":            "the result that a duplicate gets, such as the response to an HTTP request",
	"attempts":           "the count of failures and crashes of an unfinished message",
	"consumers":          "a consumer, with its subscription, its pause, and how far its claims are pruned",
	"positions":          "how far a consumer has acknowledged one partition, for a rewind after a restore",
	"audit_log":          "a repair by a person, an alarm of a worker, or the destinations of the outbox",
	"outbox_messages":    "a message in the outbox",
	"outbox_keys":        "an ordering key whose outbox messages wait behind a failed one",
	"outbox_lanes":       "a share of the outbox, with the relay that publishes it",
	"outbox_relays":      "a running relay",
	"effect_calls":       "the record of the calls that have begun for one effect",
	"worker_minutes":     "the figures and the health of one worker in one minute, or in ten",
	"message_links":      "the cause of an outbox message or an effect, if the store has `Links`",
	"entity_versions":    "the highest version of an entity",
	"effect_rates":       "the state of an effect's rate limit",
	"installation":       "a random ID of these tables, from which outbox messages derive their IDs",
	"queue_messages":     "a message of [the queue table](../brokers/queue-table.md)",
	"schema_version":     "the version of these tables",
	"outbox_locks":       "a lock for ordering keys, only on MariaDB and MySQL",
}

func TestTheReferenceHasEachTable(t *testing.T) {
	t.Chdir(top)
	page := "\n| table | one row is | columns with personal data |\n|---|---|---|\n"
	for _, table := range tables.All() {
		if rowOf[table.Name] == "" {
			t.Errorf("say in rowOf what a row of %s is", table.Name)
		}

		var columns []string
		for _, column := range table.Content {
			columns = append(columns, column.Name)
		}
		page += fmt.Sprintf("| `%s` | %s | %s |\n", table.Name, rowOf[table.Name], strings.Join(columns, ", "))
	}
	generated.Check(t, "docs/reference/tables.md", page)
}
