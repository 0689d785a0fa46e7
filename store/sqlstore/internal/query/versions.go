package query

import (
	"github.com/yekbar-go/yekbar/internal/catalog/tables"
	"github.com/yekbar-go/yekbar/store/schema"
)

// Each of these is the first version of the tables that has a feature.
const (
	HistoryVersion  = 5  // the audit log keeps batches, and the errors that an action erases
	SettingsVersion = 7  // consumers.settings and worker_minutes.warnings
	PassVersion     = 11 // consumers.pass_watermark
)

// These features came with a table of their own.
var (
	LinksVersion    = tables.Of(schema.MessageLinks).Since
	MinutesVersion  = tables.Of(schema.WorkerMinutes).Since
	EntitiesVersion = tables.Of(schema.EntityVersions).Since
	RatesVersion    = tables.Of(schema.EffectRates).Since
)
