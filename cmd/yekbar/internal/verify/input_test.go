package verify

import (
	"fmt"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/store/schema"
)

func TestMessages(t *testing.T) {
	for file, want := range map[string]string{
		`[{"id": "a", "payload": {"n": 12345678901234567890}}]`:                          `a={"n": 12345678901234567890};`,
		`{"id":"a","payload":"tea"}` + "\r\n\r\n" + `{"id":"b","payload_base64":"aGk="}`: "a=tea;b=hi;",
		`{"id":"a"}` + "\n" + `{"id":"a"}`:                                               `message 2, line 2: the ID "a" is used twice`,
		`{"id":"a"}` + "\n" + `{"id":"b"`:                                                "line 2: unexpected EOF",
		`{"id":"a"}]`:                                                                    "invalid character ']'",
		`{"id":"a","body":1}`:                                                            `unknown field "body"`,
		`[{"id":"a"},]`:                                                                  "a comma before",
		`{"payload":1}`:                                                                  "it has no id",
		`[]`:                                                                             "no messages",
	} {
		ms, err := parseMessages([]byte(file))
		got := fmt.Sprint(err)
		for _, m := range ms {
			got += fmt.Sprintf("%s=%s;", m.ID, m.Payload)
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", file, got, want)
		}
	}
}

func TestScriptsThatAreRefused(t *testing.T) {
	for file, want := range map[string]string{
		"SELECT 1; use `shop`; DROP TABLE stock":    "remove the statement USE",
		"/*!40000 DROP DATABASE IF EXISTS `shop`*/": "remove the statement DROP DATABASE",
		"\\restrict a\n\\connect shop":              `line 2: \connect`,
		"COPY public.stock (sku) FROM stdin;":       "--inserts",
		"-- nothing":                                "no SQL",
	} {
		if _, err := parseScript(schema.MariaDB, file); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %s", file, err, want)
		}
	}
}

func TestAllWrongFlagsAreReportedTogether(t *testing.T) {
	_, err := New(Config{
		Database: "sqlite:shop.db", Broker: "mqtt://:hunter2@127.0.0.1", Messages: "none.json", Setup: []string{"none.sql"},
		Only: []string{"copy"}, Env: []string{"A"}, Command: []string{"./none"},
	})
	for _, want := range []string{"--database", "--broker", "none.json", "none.sql", `no check "copy"`, "--env", "--settle", "can't be started"} {
		if text := fmt.Sprint(err); !strings.Contains(text, want) || strings.Contains(text, "hunter2") {
			t.Errorf("want %q and no password in:\n%v", want, err)
		}
	}
}

func TestNamesMustFitTheBroker(t *testing.T) {
	for want, c := range map[string]Config{
		"without wildcards":        {Topic: "orders.>"},
		`--group: "a.b"`:           {Group: "a.b"},
		"use stream, consumer":     {Creates: []string{"tables", "queue"}},
		"--stream: Kafka has none": {Broker: "kafka://127.0.0.1", Stream: "ORDERS"},
	} {
		c.Command = []string{"./none"}
		if _, err := New(c); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("want %q in:\n%v", want, err)
		}
	}
}

func TestARecordExcusesOnlyAMissingChange(t *testing.T) {
	c := cleanRun{states: [][]string{{"status=new", "units=9 error=NULL"}, {"status=done", "units=8 error=NULL"}}, messages: []cleanMessage{{}}}
	for state, want := range map[string]bool{
		"status=new,units=9 error=NULL":    true,
		"status=FAILED,units=9 error=NULL": true,
		"status=7,units=9 error=NULL":      true, // --failures selects it
		"status=FAILED,units=8 error=NULL": false,
		"status=new,units=7 error=NULL":    false,
		"status=new":                       false,
	} {
		if rows := strings.Split(state, ","); c.isSetAside(0, rows, []string{"status=7"}) != want || c.isSetAside(0, rows, nil) {
			t.Errorf("%s: want %v with a record, and false without one", state, want)
		}
	}
}

func TestWhatAStatementChanges(t *testing.T) {
	n := names{tables: []string{"stock", "results"}, routines: []string{"take"}}
	for statement, want := range map[string]string{
		`WITH c AS (INSERT INTO results VALUES (1)) UPDATE ONLY "public"."Stock" SET a = 1`: "results, stock",
		"DELETE s FROM `stock` s":                   "stock",
		"SELECT take($1)":                           "take()",
		"SELECT * FROM stock FOR UPDATE":            "",
		`INSERT INTO "yekbar"."results" VALUES (1)`: "",
	} {
		if got := n.changedBy(statement); got != want {
			t.Errorf("%s changes %q, want %q", statement, got, want)
		}
	}
}

func TestAScriptMustNotNameAnotherDatabase(t *testing.T) {
	for text, refused := range map[string]bool{
		"CALL shop.reset()": true, "REPLACE `Shop` . stock SET a = 'b'": true, "-- it's\nDROP TABLES a, shop.stock": true,
		"INSERT INTO t VALUES ('ann@shop.example') -- of the shop.": false, "SELECT workshop.id": false,
	} {
		if err := (script{text: text}).checkNames([]string{"shop"}); (err != nil) != refused {
			t.Errorf("%s: %v", text, err)
		}
	}
}
