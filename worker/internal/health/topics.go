package health

import "github.com/yekbar-go/yekbar/internal/records/recovery"

// Texts has a fixed text for each topic. It takes the error's place in the database and in probes,
// because an error can quote a payload or a broker's address.
var Texts = map[string]string{
	"broker":      "the broker is unavailable",
	"connection":  "handlers keep losing their database connections",
	"copy":        recovery.CopySummary,
	"database":    "the database is unavailable",
	"destination": "the destination can't be reached",
	"environment": "the database doesn't fit the handler",
	"function":    "a function of the configuration hangs",
	"handler":     "the handler fails for every message",
	"hold":        "a message can't be parked or set aside",
	"keys":        "the ordering keys of parked messages can't be read",
	"loss":        "a loss of messages can't be stored in the audit log",
	"parked":      "parked messages can't be read",
	"pool":        "the database pool has too few connections",
	"positions":   "how far the consumer has acknowledged can't be stored",
	"prune":       "old claims can't be deleted",
	"refusal":     "senders are turned away",
	"rename":      "rows of a former name can't be moved",
	"retention":   "deleting old claims doesn't keep up",
	"rows":        "a message keeps losing its rows to other transactions",
	"size":        "a message is too large for the database",
	"start":       "a check of the start gets no answer",
	"stuck":       "handlers are stuck",
}
