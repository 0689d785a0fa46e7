package console_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/yekbar-go/yekbar"
)

// This file is a shop with the mistakes that Go programmers often make.

var faultyTables = []string{
	`CREATE TABLE customers (id integer PRIMARY KEY, email varchar(80), note varchar(8), CONSTRAINT one_email UNIQUE (email))`,
	`CREATE TABLE orders (customer_id integer NOT NULL, units integer,
		CONSTRAINT order_has_customer FOREIGN KEY (customer_id) REFERENCES customers (id), CONSTRAINT units_positive CHECK (units > 0))`,
	`INSERT INTO customers (id, email) VALUES (1, 'quill@customer.example'), (2, 'quince@customer.example')`,
}

// faultyPayloads differ in every value. hiddenWords has their parts, and words of the errors.
// No viewer may see them.
var (
	faultyPayloads = []string{
		`{"name": "Zora Quill", "email": "quill@customer.example", "units": 70707}`,
		`{"name": "zeno van quince", "email": "quince@customer.example", "units": 80808}`,
	}
	hiddenWords = []string{
		"Zora", "Quill", "quill", "zeno", "quince", "customer.example", "70707", "80808",
		"emial", "load customer", "add order", "one_email", "dereference", "parsing time", "no stream",
	}
)

// A sale is the handling of one message. Its functions use the transaction of either store.
type sale struct {
	Name, Email string
	Units       int
	Address     *struct{ City string }

	payload  []byte
	provider string // its URL
	exec     func(query string, args ...any) error
	scan     func(into any, query string, args ...any) error
	query    func(query string) (rows interface{ Next() bool }, err error)
	charge   func(*yekbar.Message) error
	send     func(*yekbar.Message) error
}

func step(name string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", name, err)
}

// A mistake is a handler. It has expressions for its cause, and for what a viewer sees of it, on
// every database.
type mistake struct {
	name, cause, facts string
	handle             func(*sale) error
}

const inThisFile = ` \(mistakes_shop_test.go:\d+\)`

var mistakes = []mistake{
	{"nil pointer", `\.ship` + inThisFile + `.*nil pointer dereference`, `Panic at \S+\.ship`, ship},
	{"nil map", `\.count` + inThisFile + `.*entry in nil map`, `Panic at \S+\.count`, count},
	{"index out of range", `\.initial` + inThisFile + `.*index out of range`, `Panic at \S+\.initial`, initial},
	{"type assertion", `\.weigh` + inThisFile + `.*is float64, not int`, `Panic at \S+\.weigh`, weigh},
	{"call without ctx", `\.fetchRate` + inThisFile + `.*ignores its context`, `Timeout at \S+\.fetchRate`, fetchRate},
	{"misspelt column", `read address: .*column.*emial`, `fit the handler (42703|1054)`, func(s *sale) error {
		return step("read address", s.scan(new(string), `SELECT emial FROM customers`))
	}},
	{"wrong SQL", `count orders: .*syntax`, `(42601|1064)`, func(s *sale) error {
		return step("count orders", s.scan(new(int), `SELECT count(*) FORM orders`))
	}},
	{"missing argument", `change order: .*(argument|parameter)`, `worker allows cause`, func(s *sale) error {
		return step("change order", s.exec(`UPDATE orders SET units = $1 WHERE customer_id = $2`, s.Units))
	}},
	{"no rows", `load customer …: .*no rows`, `found no row`, func(s *sale) error {
		return step("load customer "+s.Name, s.scan(new(int), `SELECT id FROM customers WHERE id = $1`, s.Units))
	}},
	{"no rows elsewhere", `load order of …: .*no rows`, `found no row`, func(s *sale) error {
		return step("load order of "+s.Email, s.scan(new(int), `SELECT units FROM orders`))
	}},
	{"NULL into a string", `read note: .*note.*NULL`, `worker allows cause`, func(s *sale) error {
		return step("read note", s.scan(new(string), `SELECT note FROM customers`))
	}},
	{"foreign key", `add order: .*order_has_customer`, `Database error (23503|1452)`, func(s *sale) error {
		return step("add order", s.exec(`INSERT INTO orders VALUES ($1, 1)`, s.Units))
	}},
	{"NOT NULL", `add order: .*customer_id.*null`, `Database error (23502|1048)`, func(s *sale) error {
		return step("add order", s.exec(`INSERT INTO orders VALUES (NULL, $1)`, s.Units))
	}},
	{"check", `add order: .*units_positive`, `Database error (23514|4025|3819)`, func(s *sale) error {
		return step("add order", s.exec(`INSERT INTO orders VALUES (1, $1)`, -s.Units))
	}},
	{"bad integer", `add order: .*(syntax for type integer|Incorrect integer value)`, `Database error (22P02|1366)`, func(s *sale) error {
		return step("add order", s.exec(`INSERT INTO orders VALUES (1, $1)`, s.Name))
	}},
	{"duplicate key", `add customer: .*one_email`, `Database error (23505|1062)`, func(s *sale) error {
		return step("add customer", s.exec(`INSERT INTO customers (id, email) VALUES ($1, $2)`, s.Units, s.Email))
	}},
	{"value too long", `add customer: .*too long for (column 'note'|type character varying\(8\))`, `Database error (22001|1406)`, func(s *sale) error {
		return step("add customer", s.exec(`INSERT INTO customers (id, note) VALUES ($1, $2)`, s.Units, s.Name))
	}},
	{"rows left open", `rows.*open|open.*rows`, `Rows were left open`, remind},
	{"changed JSON type", `read order: .*number into .*[uU]nits of type string`, `Unreadable content`, func(s *sale) error {
		return step("read order", json.Unmarshal(s.payload, new(struct{ Units string })))
	}},
	{"wrong time layout", `read date: parsing time … as …`, `worker allows cause`, func(s *sale) error {
		_, err := time.Parse("YYYY-MM-DD", strconv.Itoa(s.Units))
		return step("read date", err)
	}},
	{"expired API key", `401 Unauthorized`, `HTTP 401`, func(s *sale) error { return s.charge(&yekbar.Message{Payload: s.payload}) }},
	{"misspelt topic", `no stream has its subject`, `No route`, func(s *sale) error { return s.send(&yekbar.Message{Topic: "ordres", Payload: s.payload}) }},
}

func ship(s *sale) error { return errors.New(s.Address.City) }

var unitsByName map[string]int

func count(s *sale) error {
	unitsByName[s.Name] = s.Units
	return nil
}

func initial(s *sale) error { return errors.New(string(s.Name[s.Units])) }

func weigh(s *sale) error {
	var fields map[string]any
	err := json.Unmarshal(s.payload, &fields)
	s.Units = fields["units"].(int)
	return err
}

func fetchRate(s *sale) error {
	r, _ := http.NewRequestWithContext(context.Background(), http.MethodGet, s.provider, nil)
	answer, err := http.DefaultClient.Do(r) //nolint:forbidigo // the mistake under test
	if err != nil {
		return err
	}
	return answer.Body.Close()
}

func remind(s *sale) error {
	rows, err := s.query(`SELECT id FROM customers`)
	for err == nil && rows.Next() {
		err = s.exec(`UPDATE orders SET units = $1`, s.Units)
	}
	return step("remind customers", err)
}
