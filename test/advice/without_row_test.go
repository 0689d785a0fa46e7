package advice

// withoutRow has the advice that no row quotes, by the reason for that.
var withoutRow = map[string][]string{
	// These are followed all the same.

	"its row quotes a part of the text that is computed, or too short to find": {
		"let Kafka delete old messages",
		"give the stream a max_age below",
		"run three nodes",
		"these tables can't roll back",
		"InnoDB can't purge rows",
		"set both to on",
		"Yekbar's tables are missing",
		"this release needs version",
		"end this warning with",
	},
	"it repeats the refusal of a worker, and that has rows": {
		"do what the line above says",
		"the tables have the right version, but are damaged",
		"calls may have been made that the database does not know of",
	},
	"TestCommandsEndIfTheDatabaseGoesSilent follows it": {
		"run yekbar doctor again when the server answers",
	},
	"the repairs in test/databases/sqlstore and test/databases/pgxstore cover it": {
		"which doesn't exist",
		"restore its tables, its functions and its definer",
		"REFRESH MATERIALIZED VIEW",
		"restore or create its partitions",
		"is behind its rows",
		"wait for VACUUM",
		"choose a quiet time and run VACUUM",
	},

	// No row follows these.

	"no setting ends it: it says what the broker or the sender can't do": {
		"avoid restoring the database to an earlier moment",
		"an MQTT server drops the messages above its limit",
		"GitHub never repeats a request by itself",
	},
	"it needs a server or a release that the tests don't have": {
		"remove the queue's RedrivePolicy",
		"SQS deletes a message of the queue",
		"run yekbar demo --chaos on it",
		"use PostgreSQL, MariaDB or MySQL",
		"upgrade this program to the release that has migrated them",
	},
	"it needs a divided cluster, several standbys, or a large table": {
		"this Galera node is cut off from the majority",
		"start the other standbys",
		"run OPTIMIZE TABLE",
	},
	"it says that doctor could not look, and nothing about the installation": {
		"can't check this",
		"correct the path; yekbar migrate creates the file",
	},
	"it needs a second producer or library, so it is tested beside that one": {
		"has recent keys of two partitioners",
		"the recent keys of the topic",
		"a producer publishes with QoS 0",
	},
}
