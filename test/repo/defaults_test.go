package repo

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/httpkey"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/worker"
)

const settingsPage = "docs/reference/settings.md"

var settingRow = regexp.MustCompile("(?m)^\\| `(.+?)` \\| (.+?) \\|")

// sharedSettings stand once on the page, with service.Config.
var sharedSettings = []string{"Logger", "Observer", "Release"}

// settingsInWords have a default that the page describes, or calls by the name of a constant. So have
// all functions.
var settingsInWords = []string{
	"service.Config.Release", "yekbar.Config.OnConflict", "worker.Config.Order", "worker.Config.DeadKeys",
	"pgxstore.Config.Schema", "pgxstore.Config.Isolation", "outbox.Config.Source", "outbox.RelayConfig.Name",
	"effect.Config.Consumer",
}

// Each field of a configuration has a row, with the value that a part really gets if the field is zero.
func TestTheDocsHaveTheRealDefaults(t *testing.T) {
	t.Chdir(top)
	configs, exceptions := realDefaults(t)
	for group, config := range configs {
		_, section, _ := strings.Cut(readFile(t, settingsPage), "\n## "+group+"\n")
		section, _, _ = strings.Cut(section, "\n## ")

		listed := slices.Clone(sharedSettings)
		for _, row := range settingRow.FindAllStringSubmatch(section, -1) {
			field, _, _ := strings.Cut(row[1], ".")
			listed = append(listed, field)

			name := group + "." + row[1]
			value, isException := exceptions[name]
			if !isException {
				value = fieldAt(t, config, row[1])
			}
			if !isPlainValue(value) || slices.Contains(settingsInWords, name) {
				continue
			}
			if want := defaultText(value); strings.Trim(row[2], "`") != want {
				t.Errorf("%s says that %s is %s, but it is %s", settingsPage, name, row[2], want)
			}
		}

		for field := range config.Type().Fields() {
			if field.IsExported() && !slices.Contains(listed, field.Name) {
				t.Errorf("%s has no row for %s.%s", settingsPage, group, field.Name)
			}
		}
	}
}

func isPlainValue(v reflect.Value) bool {
	return !slices.Contains([]reflect.Kind{reflect.Func, reflect.Interface, reflect.Pointer, reflect.Slice}, v.Kind())
}

// realDefaults makes each part, and returns the configuration that it keeps. exceptions has
// the fields whose defaults are filled in elsewhere.
func realDefaults(t *testing.T) (configs, exceptions map[string]reflect.Value) {
	t.Helper()
	made := func(part any, err error) reflect.Value {
		if err != nil {
			t.Fatal(err)
		}
		return reflect.ValueOf(part)
	}
	store, b := memtest.New(), membroker.New(membroker.Config{Topics: []string{"orders"}})
	handle := func(context.Context, *memstore.Tx, *yekbar.Message) error { return nil }
	serve := func(http.ResponseWriter, *http.Request, *memstore.Tx) error { return nil }
	call := func(context.Context, *effect.Call) ([]byte, error) { return nil, nil }
	keyed := made(httpkey.New("shop", store, serve, httpkey.Config{Caller: httpkey.Anyone}))

	spy := new(isolationSpy)
	db := sql.OpenDB(spy)
	defer db.Close()
	sqlStore := sqlstore.New(db, sqlstore.PostgreSQL, sqlstore.Config{})
	if err := sqlStore.InTx(t.Context(), nil); !errors.Is(err, errors.ErrUnsupported) {
		t.Fatalf("the store didn't try to begin a transaction: %v", err)
	}
	_, _, names := whole.SQLOf(sqlStore).Database()

	consumer, err := yekbar.NewConsumer("inventory", store, handle, yekbar.Config{})
	configs = map[string]reflect.Value{
		"yekbar.Config":      fieldAt(t, made(consumer, err), "config"),
		"worker.Config":      fieldAt(t, made(worker.New(b.Source("orders"), consumer, worker.Config{})), "config"),
		"sqlstore.Config":    fieldAt(t, reflect.ValueOf(sqlStore), "backend.cfg"),
		"pgxstore.Config":    reflect.ValueOf(pgxstore.Config{}),
		"outbox.Config":      fieldAt(t, made(outbox.New(store, outbox.Config{})), "config"),
		"outbox.RelayConfig": fieldAt(t, made(outbox.NewRelay(store, b.Publisher(), outbox.RelayConfig{})), "config"),
		"effect.Config":      fieldAt(t, made(effect.New("charge", store, call, nil, effect.Config{})), "config"),
		"httpkey.Config":     fieldAt(t, keyed, "config"),
		"service.Config":     fieldAt(t, reflect.ValueOf(service.New(store, service.Config{})), "config"),
	}
	return configs, map[string]reflect.Value{
		"sqlstore.Config.Schema":    reflect.ValueOf(names.SchemaName()),
		"sqlstore.Config.Prefix":    reflect.ValueOf(names.Bare(schema.SQLite, "")),
		"sqlstore.Config.Isolation": reflect.ValueOf(spy.level),
		"httpkey.Config.Timeout":    fieldAt(t, keyed, "consumer.config.Timeout"),
		"httpkey.Config.ClaimWait":  fieldAt(t, keyed, "consumer.config.ClaimWait"),
	}
}

// fieldAt follows a path of fields. It reads unexported ones too, so that no package must
// export its defaults for this test.
func fieldAt(t *testing.T, v reflect.Value, path string) reflect.Value {
	t.Helper()
	for name := range strings.SplitSeq(path, ".") {
		if v.IsValid() {
			v = reflect.Indirect(v).FieldByName(name)
		}
	}
	if !v.IsValid() {
		t.Fatalf("there is no field %s", path)
	}
	return v
}

// defaultText writes a value as the table does.
func defaultText(v reflect.Value) string {
	if v.IsZero() {
		return "off"
	}
	switch v.Type() {
	case reflect.TypeFor[yekbar.Backoff]():
		return defaultText(v.FieldByName("Min")) + " to " + defaultText(v.FieldByName("Max"))
	case reflect.TypeFor[int64]():
		return fmt.Sprint(float64(v.Int())/(1<<20), " MiB")
	case reflect.TypeFor[time.Duration]():
		switch d := time.Duration(v.Int()); {
		case d > 24*time.Hour:
			return fmt.Sprint(d.Hours()/24, " days")
		case d >= time.Hour:
			return fmt.Sprint(d.Hours(), " h")
		case d >= time.Minute:
			return fmt.Sprint(d.Minutes(), " min")
		default:
			return fmt.Sprint(d.Seconds(), " s")
		}
	}
	return fmt.Sprint(v)
}

// An isolationSpy is a database that notes the level of a transaction, and refuses to begin it.
type isolationSpy struct {
	driver.Conn
	level sql.IsolationLevel
}

func (s *isolationSpy) Connect(context.Context) (driver.Conn, error) { return s, nil }
func (*isolationSpy) Driver() driver.Driver                          { return nil }
func (*isolationSpy) Close() error                                   { return nil }

func (s *isolationSpy) BeginTx(_ context.Context, o driver.TxOptions) (driver.Tx, error) {
	s.level = sql.IsolationLevel(o.Isolation)
	return nil, errors.ErrUnsupported
}

// QueryContext answers the question for the server's level with PostgreSQL's default.
func (*isolationSpy) QueryContext(context.Context, string, []driver.NamedValue) (driver.Rows, error) {
	return &oneText{"read committed"}, nil
}

// A oneText is a result with one value.
type oneText struct{ text string }

func (*oneText) Columns() []string { return []string{""} }
func (*oneText) Close() error      { return nil }

func (r *oneText) Next(row []driver.Value) error {
	row[0] = r.text
	return nil
}
