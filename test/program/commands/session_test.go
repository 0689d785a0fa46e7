package commands

import "testing"

// A server may give every session such settings. Here the URL does.
func TestTheProgramEndsUnusualSettingsOfItsSessions(t *testing.T) {
	t.Parallel()
	for _, server := range []databaseServer{onMariaDB, onMySQL} {
		t.Run(server.name, func(t *testing.T) {
			t.Parallel()
			o := server.install(t)
			o.url += "?charset=utf8&autocommit=0&completion_type=1&sql_safe_updates=1&sql_select_limit=1"
			o.call(0, "", "migrate")

			o.exec("CREATE TABLE old_inbox (id varchar(64) COLLATE utf8mb4_bin)", "INSERT INTO old_inbox VALUES ('😀'), ('😁'), ('😂')")
			o.call(0, "3 rows read: 3 new", "import", "--table", "old_inbox", "--id-column", "id", "--consumer", "inventory", "--new", "--reason", "move")
			o.call(0, "applied", "claims", "show", "inventory", "😁")
		})
	}
}
