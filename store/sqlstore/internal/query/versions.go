package query

// Each of these is the first version of the tables that has a feature.
const (
	HistoryVersion  = 5 // the audit log keeps batches, and the errors that an action erases
	LinksVersion    = 5 // message_links
	MinutesVersion  = 5 // worker_minutes
	EntitiesVersion = 6 // entity_versions
	RatesVersion    = 6 // effect_rates
	SettingsVersion = 7 // consumers.settings and worker_minutes.warnings
)
