// Package functions_test tries each function that a user gives to Yekbar: as someone would write it
// without reading its comment, and when it finds nothing, panics or hangs. Each result must be right,
// refused with its cure, or reported. A new function must join the table in table_test.go.
package functions_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"log/slog"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/internal/probe/must"
)

// A function is a row of the table.
type function struct {
	name string
	// empty uses a function that calls lab.trap, and then returns zero values.
	empty func(*lab)
	// nothing is the outcome of empty without a fault. See want.
	nothing string
	// underWorker says that a worker must be unhealthy while the function hangs.
	underWorker bool
	obvious     []use
}

// A use is a way to write a function, and its outcome.
type use struct {
	how  string
	want string
	run  func(*lab)
}

// want checks an outcome. A text that begins with "done:" must be the whole outcome, so there is
// neither a warning nor an error. Any other text must be a part of a report.
func want(t *testing.T, got, text string) {
	t.Helper()
	if !strings.Contains(got, text) || strings.HasPrefix(text, "done:") && got != text {
		t.Errorf("want %q, got:\n%.1500s", text, got)
	}
}

func TestFunctionsOfUsers(t *testing.T) {
	const place = ".trap"
	defer slog.SetDefault(slog.Default())

	for _, f := range slices.Concat(ofConsumers, ofOtherParts) {
		t.Run(f.name+" finds nothing", func(t *testing.T) { want(t, outcome(t, "", f.empty), f.nothing) })
		t.Run(f.name+" panics", func(t *testing.T) {
			if got := outcome(t, "panic", f.empty); strings.HasSuffix(f.name, "Observer") {
				want(t, "\n"+got, "\n"+f.nothing) // the work goes on; a process logs such a panic only once
			} else {
				want(t, got, place)
			}
		})
		t.Run(f.name+" hangs", func(t *testing.T) {
			got := outcome(t, "hang", f.empty)
			want(t, got, place)
			if f.underWorker {
				want(t, got, "unhealthy: ")
			}
		})
		for _, u := range f.obvious {
			t.Run(f.name+": "+u.how, func(t *testing.T) { want(t, outcome(t, "", u.run), u.want) })
		}
	}
}

// withoutRow has the functions that the table doesn't run, each with its reason.
var withoutRow = map[string]string{
	"broker.LossWatch.Keep":                     "the worker gives it to a source",
	"broker.LossWatch.Change":                   "the worker gives it to a source",
	"kafkabroker.SourceConfig.OnLoss":           "it needs a server, and is called through adapter.Watch",
	"natsbroker.SourceConfig.OnLoss":            "it needs a server, and is called through adapter.Watch",
	"mqttbroker.Connection.Credentials":         "it needs a server, and is called through adapter.Watch",
	"rabbitbroker.ConnectionConfig.Credentials": "it needs a server, and is called through adapter.Watch",
	"otelyekbar.Config.Template":                "it runs within the Observer",
	"push.Config.Loop":                          "it is meant to block; the tests of push cover its return and its panic",
	"sqlstore.Config.Classify":                  "it gets only a driver's error",
	"webhook.Config.Now":                        "it is a clock for tests",
	"webhook.PublisherConfig.Now":               "it is a clock for tests",
	"adapter.Batcher.Settle":                    "adapters write it, and brokertest checks them",
}

func TestEachFunctionIsInTheTable(t *testing.T) {
	found := functionFields(t)
	for name := range withoutRow {
		if !slices.Contains(found, name) {
			t.Errorf("withoutRow names %s, which doesn't exist", name)
		}
	}
	for _, name := range found {
		hasRow := slices.ContainsFunc(slices.Concat(ofConsumers, ofOtherParts), func(f function) bool { return f.name == name })
		if !hasRow && withoutRow[name] == "" {
			t.Errorf("%s takes a function of the user: give it a row in table_test.go", name)
		}
	}
}

// functionFields returns the exported fields of the libraries that take a function or an Observer.
func functionFields(t *testing.T) (names []string) {
	isFunction := map[string]bool{"Observer": true} // by the name of the type
	typeOfField := map[string]ast.Expr{}
	for _, file := range libraryFiles(t) {
		for node := range ast.Preorder(file) {
			spec, ok := node.(*ast.TypeSpec)
			if !ok || !spec.Name.IsExported() {
				continue
			}
			switch definition := spec.Type.(type) {
			case *ast.FuncType:
				isFunction[spec.Name.Name] = true
			case *ast.StructType:
				addFields(typeOfField, file.Name.Name+"."+spec.Name.Name, definition)
			}
		}
	}

	for name, fieldType := range typeOfField {
		text, _, _ := strings.Cut(types.ExprString(fieldType), "[")
		if strings.HasPrefix(text, "func(") || isFunction[text[strings.LastIndex(text, ".")+1:]] {
			names = append(names, name)
		}
	}
	return names
}

func addFields(typeOfField map[string]ast.Expr, owner string, s *ast.StructType) {
	for _, field := range s.Fields.List {
		for _, name := range field.Names {
			if name.IsExported() {
				typeOfField[owner+"."+name.Name] = field.Type
			}
		}
	}
}

func libraryFiles(t *testing.T) (files []*ast.File) {
	notLibrary := regexp.MustCompile(`^(\.\w.*|.*test|testdata|internal|cmd|bin|bench|examples)$`)
	must.Succeed(t, filepath.WalkDir("../..", func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && notLibrary.MatchString(entry.Name()):
			return fs.SkipDir
		case strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go"):
			files = append(files, must.Get(parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)))
		}
		return nil
	}))
	return files
}
