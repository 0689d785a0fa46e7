package brokers

import (
	"context"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/broker/brokerurl"
	"github.com/yekbar-go/yekbar/broker/kafkabroker"
	"github.com/yekbar-go/yekbar/broker/mqttbroker"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/broker/rabbitbroker"
	"github.com/yekbar-go/yekbar/broker/redisbroker"
	"github.com/yekbar-go/yekbar/broker/sqlbroker"
	"github.com/yekbar-go/yekbar/broker/sqsbroker"
	"github.com/yekbar-go/yekbar/webhook"
)

func opener[S any](open func(context.Context, string) (S, error)) func(string) error {
	return func(url string) error { _, err := open(context.Background(), url); return err }
}

func parser(url string) error { _, err := sqlbroker.ParseURL(url); return err }

// documented has URLs with a wrong option, so that the error lists all options.
var documented = []struct {
	page, role, url string
	open            func(string) error
}{
	{"nats", "source", "tls://u:p@127.0.0.1:1/S/D?no_such_option=1", opener(natsbroker.OpenSource)},
	{"nats", "publisher", "tls://u:p@127.0.0.1:1/S?no_such_option=1", opener(natsbroker.OpenPublisher)},
	{"kafka", "source", "kafkas://u:p@127.0.0.1:1/T/G?no_such_option=1", opener(kafkabroker.OpenSource)},
	{"kafka", "publisher", "kafka+tls://u:p@127.0.0.1:1/T?no_such_option=1", opener(kafkabroker.OpenPublisher)},
	{"rabbitmq", "source", "amqps://u:p@127.0.0.1:1?no_such_option=1", opener(rabbitbroker.OpenSource)},
	{"rabbitmq", "publisher", "amqps://u:p@127.0.0.1:1?no_such_option=1", opener(rabbitbroker.OpenPublisher)},
	{"redis", "source", "rediss://u:p@127.0.0.1:1/S/G?no_such_option=1", opener(redisbroker.OpenSource)},
	{"redis", "publisher", "rediss://u:p@127.0.0.1:1?no_such_option=1", opener(redisbroker.OpenPublisher)},
	{"mqtt", "source", "mqtts://u:p@127.0.0.1:1/F?no_such_option=1", opener(mqttbroker.OpenSource)},
	{"mqtt", "publisher", "mqtts://u:p@127.0.0.1:1?no_such_option=1", opener(mqttbroker.OpenPublisher)},
	{"sqs", "source", "sqs://u:p@127.0.0.1:1/Q?no_such_option=1", opener(sqsbroker.OpenSource)},
	{"sqs", "publisher", "sqs://u:p@127.0.0.1:1/Q?no_such_option=1", opener(sqsbroker.OpenPublisher)},
	{"webhooks", "source", "https://127.0.0.1:1/?no_such_option=1", opener(webhook.OpenSource)},
	{"webhooks", "publisher", "https://127.0.0.1:1/P?no_such_option=1", opener(webhook.OpenPublisher)},
	{"queue-table", "both", "sql:sqlite:x?lease=no", parser},
}

var codeSpan = regexp.MustCompile("`([^`]+)`")

// codeIn returns the texts between backticks.
func codeIn(text string) (spans []string) {
	for _, m := range codeSpan.FindAllStringSubmatch(text, -1) {
		spans = append(spans, m[1])
	}
	return spans
}

// An optionRow is an option in a table of the manual.
type optionRow struct {
	// def is the code with which the default's cell begins. Plain words, such as "the
	// server's", describe an option for which the URL has no default.
	def    string
	values []string // all code in the default and the meaning
}

// optionRows reads a page's tables whose first column is headed "option", or "ROLE option".
// It leaves out those of the other role.
func optionRows(t *testing.T, page, role string) map[string]optionRow {
	t.Helper()
	other := map[string]string{"source": "publisher option", "publisher": "source option"}[role]
	rows := map[string]optionRow{}
	head := ""
	for line := range strings.Lines(readPage(t, page)) {
		cells := strings.Split(line, "|")
		switch {
		case !strings.HasPrefix(line, "|"):
			head = ""
		case head == "":
			head = strings.TrimSpace(cells[1])
		case !strings.HasSuffix(head, "option") || head == other:
		case len(cells) != 5:
			t.Errorf("docs/%s: want option, default and meaning in %q", page, line)
		default:
			row := optionRow{values: codeIn(cells[2] + cells[3])}
			if rest, ok := strings.CutPrefix(cells[2], " `"); ok {
				row.def, _, _ = strings.Cut(rest, "`")
			}
			for _, name := range codeIn(cells[1]) {
				if _, twice := rows[name]; twice {
					t.Errorf("docs/%s has the option %s twice", page, name)
				}
				rows[name] = row
			}
		}
	}
	return rows
}

// The brokers' pages have exactly the existing options, with their defaults and choices.
func TestURLsAreDocumented(t *testing.T) {
	common := optionRows(t, "brokers/README.md", "both")
	choices := map[string][]string{} // by page and option, of both roles together
	named := map[string][]string{}   // the same, as the pages have them
	usedCommon := map[string]bool{}
	for _, d := range documented {
		page := "brokers/" + d.page + ".md"
		var all *brokerurl.Error
		if err := d.open(d.url); !errors.As(err, &all) {
			t.Errorf("%s, %s: %v", d.page, d.role, err)
			continue
		}
		rows := optionRows(t, page, d.role)
		for _, o := range all.Known {
			row, ok := rows[o.Name]
			if !ok {
				row, ok = common[o.Name]
				usedCommon[o.Name] = true
			}
			delete(rows, o.Name)
			switch {
			case !ok:
				t.Errorf("docs/%s, %s: no row for %s, whose default is %q", page, d.role, o.Name, o.Default)
			case row.def != o.Default:
				t.Errorf("docs/%s, %s: the default of %s is %q, want %q", page, d.role, o.Name, row.def, o.Default)
			case strings.Contains(o.Kind, "|") && o.Kind != "true|false":
				key := page + ": " + o.Name
				choices[key] = append(choices[key], strings.Split(o.Kind, "|")...)
				named[key] = append(named[key], row.values...)
			}
		}
		for name := range rows {
			t.Errorf("docs/%s, %s: %s is no option", page, d.role, name)
		}
	}
	for name := range common {
		if !usedCommon[name] {
			t.Errorf("docs/brokers/README.md: %s is no option", name)
		}
	}
	set := func(s []string) []string { return slices.Compact(slices.Sorted(slices.Values(s))) }
	for key := range choices {
		if got, want := set(named[key]), set(choices[key]); !slices.Equal(got, want) {
			t.Errorf("docs/%s has the choices %q, want %q", key, got, want)
		}
	}
}

// No test can open the pages' URLs for production. But their options must be those of the tables.
func TestShownURLsHaveDocumentedOptions(t *testing.T) {
	option := regexp.MustCompile(`[?&](\w+)=`)
	ofPostgreSQL := []string{"sslmode", "connect_timeout"}

	for _, d := range documented {
		page := "brokers/" + d.page + ".md"
		known := optionRows(t, page, "both")
		maps.Copy(known, optionRows(t, "brokers/README.md", "both"))

		for _, match := range option.FindAllStringSubmatch(readPage(t, page), -1) {
			name := match[1]
			if _, ok := known[name]; !ok && !slices.Contains(ofPostgreSQL, name) {
				t.Errorf("docs/%s shows a URL with the unknown option %s", page, name)
			}
		}
	}
}

func readPage(t *testing.T, page string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", "..", "..", "..", "docs", page))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
