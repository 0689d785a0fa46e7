package repo

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/internal/probe/release"
)

// Each test changes to the top of the repository itself. The cache of go test doesn't see a
// Chdir in TestMain, and would miss that a page has changed.
const top = "../.."

var (
	markdownLink    = regexp.MustCompile(`\[([^\]]+)\]\(([^)]+)\)`)
	declaredFunc    = regexp.MustCompile(`(?m)^func (?:\((?:\w+ )?\*?(\w+)(?:\[[^\]]*\])?\) )?(\w+)`)
	declaredSeam    = regexp.MustCompile(`(?m)^type (\w+)(?:\[[^\]]*\])? interface \{\n((?:\t.*\n|\n)*)\}`)
	interfaceMethod = regexp.MustCompile(`(?m)^\t(\w+)\(`)
)

// docs/inside/architecture.md links only files that exist. If the text of a link names a
// function, as in [`Worker.settle`](../worker/settle.go), the file declares it.
func TestTheArchitectureNamesWhatExists(t *testing.T) {
	t.Chdir(top)
	page, err := os.ReadFile("docs/inside/architecture.md")
	if err != nil {
		t.Fatal(err)
	}
	functions := 0
	for _, link := range markdownLink.FindAllStringSubmatch(string(page), -1) {
		text, target := link[1], link[2]
		if strings.Contains(target, "://") {
			continue
		}
		target, _, _ = strings.Cut(target, "#")
		path := filepath.Join("docs", "inside", filepath.FromSlash(target))
		if _, err := os.Stat(path); err != nil {
			t.Errorf("the link %s is broken: %v", link[0], err)
			continue
		}
		name, isName := strings.CutPrefix(text, "`")
		if !isName || filepath.Ext(path) != ".go" {
			continue
		}
		functions++
		source, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if name = strings.TrimSuffix(name, "`"); !functionsOf(string(source))[name] {
			t.Errorf("%s declares no function %s; methods are written Type.method", path, name)
		}
	}
	if functions == 0 {
		t.Error("no link to a function was found: this test looks for the wrong thing")
	}
}

// functionsOf returns the functions that a file declares. Methods of types and of
// interfaces are written Type.method.
func functionsOf(source string) map[string]bool {
	names := map[string]bool{}
	for _, f := range declaredFunc.FindAllStringSubmatch(source, -1) {
		names[strings.TrimPrefix(f[1]+"."+f[2], ".")] = true
	}
	for _, seam := range declaredSeam.FindAllStringSubmatch(source, -1) {
		for _, method := range interfaceMethod.FindAllStringSubmatch(seam[2], -1) {
			names[seam[1]+"."+method[1]] = true
		}
	}
	return names
}

var (
	rule      = regexp.MustCompile(`(?m)^(\d+)\. `)
	testName  = regexp.MustCompile("`((?:Test|Fuzz)[A-Z]\\w*)`")
	testFunc  = regexp.MustCompile(`(?m)^func ((?:Test|Fuzz)\w+)\(`)
	longTest  = regexp.MustCompile(`(?m)^func (Test\w+)\(t \*testing\.T\) \{\n\t(?:servers\.)?Long\(t\)$`)
	checkName = regexp.MustCompile(`"([a-zA-Z][^"\n…]{9,}[a-z])"`)
)

// The tests that docs/inside/proof.md names exist. At least one for each guarantee is not a long
// test, so that CI runs it.
func TestEachGuaranteeHasATest(t *testing.T) {
	t.Chdir(top)
	doc := readFile(t, "docs/inside/proof.md")
	tests, long, checks := map[string]bool{}, map[string]bool{}, ""
	seldom := map[string]bool{} // CI runs these only if their folder has changed
	for path, source := range sources(t, ".go") {
		for _, m := range testFunc.FindAllStringSubmatch(source, -1) {
			tests[m[1]] = true
			seldom[m[1]] = strings.HasPrefix(path, "test/thirdparty/")
		}
		for _, m := range longTest.FindAllStringSubmatch(source, -1) {
			long[m[1]] = true
		}
		for _, suite := range []string{"internal/storage/storetest", "broker/brokertest", "test/harness/brokersuite"} {
			if strings.HasPrefix(path, filepath.FromSlash(suite)) {
				checks += source
			}
		}
	}
	for _, m := range testName.FindAllStringSubmatch(doc, -1) {
		if !tests[m[1]] {
			t.Errorf("there is no test %s", m[1])
		}
	}
	for _, m := range checkName.FindAllStringSubmatch(doc, -1) {
		if !strings.Contains(checks, `"`+m[1]+`"`) {
			t.Errorf("storetest, brokertest and brokersuite have no check %q", m[1])
		}
	}
	if len(long) == 0 {
		t.Error("no call of servers.Long was found: this test looks for the wrong thing")
	}
	rules := rule.FindAllStringSubmatch(readFile(t, "docs/reference/guarantees.md")+readFile(t, "docs/reference/guarantees-sending.md"), -1)
	if len(rules) == 0 {
		t.Error("no rule was found: this test looks for the wrong thing")
	}
	for i, r := range rules {
		if r[1] != strconv.Itoa(i+1) {
			t.Errorf("rule %d has the number %s", i+1, r[1])
		}
		_, row, _ := strings.Cut(doc, "\n| "+r[1]+",")
		row, _, _ = strings.Cut(row, "\n")
		short := checkName.MatchString(row)
		for _, m := range testName.FindAllStringSubmatch(row, -1) {
			short = short || !long[m[1]] && !seldom[m[1]]
		}
		if !short {
			t.Errorf("docs/inside/proof.md names no short test for rule %s", r[1])
		}
	}
}

var shownCode = regexp.MustCompile("(?ms)^```(go|python|sql)\n(.*?)^```$")

// The code on a page is copied from a file that is compiled or tested. The tutorial is the
// exception: package test/program/install runs the page itself.
func TestTheDocsShowTheExamples(t *testing.T) {
	t.Chdir(top)
	files := map[string]map[string]string{"go": sources(t, ".go"), "python": sources(t, ".py"), "sql": sources(t, ".sql")}
	blocks := 0
	for page, text := range sources(t, ".md") {
		if filepath.Base(page) == "tutorial.md" {
			continue
		}
		for _, block := range shownCode.FindAllStringSubmatch(text, -1) {
			blocks++
			found := false
			for _, source := range files[block[1]] {
				found = found || hasLines(source, block[2])
			}
			if !found {
				t.Errorf("%s shows code that is in no example:\n%s", page, block[2])
			}
		}
	}
	if blocks == 0 {
		t.Error("no code was found: this test looks for the wrong thing")
	}
}

var lineWithText = regexp.MustCompile(`(?m)^.+`)

// hasLines reports whether source has the lines of code, all indented by up to two more tabs.
func hasLines(source, code string) bool {
	firstLine, _, _ := strings.Cut(code, "\n")
	return strings.Contains(source, firstLine) && slices.ContainsFunc([]string{"", "\t", "\t\t"}, func(tabs string) bool {
		return strings.Contains("\n"+source, "\n"+lineWithText.ReplaceAllString(code, tabs+"$0"))
	})
}

// Package test/program/install builds this file as the README's first consumer.
func TestTheReadmeShowsTheWholeFirstConsumer(t *testing.T) {
	t.Chdir(top)
	const file, begins = "store/pgxstore/example_test.go", "\nfunc takeStock("
	_, rest, _ := strings.Cut(readFile(t, file), begins)
	if got := shownCode.FindString(readFile(t, "README.md")); got != "```go"+begins+rest+"```" {
		t.Errorf("README.md does not show %s:\n%s", file, got)
	}
}

var (
	heading   = regexp.MustCompile("(?m)^#+ (.+)$")
	codeBlock = regexp.MustCompile("(?ms)^```.*?^```$")
	notInSlug = regexp.MustCompile(`[^\p{L}\p{M}\p{N}_ -]`)
)

// All links between the pages lead to a file that exists, and to a heading that the
// page has.
func TestTheDocsLinkWhatExists(t *testing.T) {
	t.Chdir(top)
	links := 0
	for page, text := range sources(t, ".md") {
		for _, link := range markdownLink.FindAllStringSubmatch(codeBlock.ReplaceAllString(text, ""), -1) {
			if strings.Contains(link[2], "://") {
				continue
			}
			links++
			target, anchor, hasAnchor := strings.Cut(link[2], "#")
			path := page
			if target != "" {
				path = filepath.Join(filepath.Dir(page), filepath.FromSlash(target))
			}
			if _, err := os.Stat(path); err != nil {
				t.Errorf("%s: the link %s is broken: %v", page, link[0], err)
			} else if hasAnchor && !anchorsOf(readFile(t, path))[anchor] {
				t.Errorf("%s: the link %s is broken: %s has no such heading", page, link[0], path)
			}
		}
	}
	if links == 0 {
		t.Error("no link was found: this test looks for the wrong thing")
	}
}

// The pages and headings that comments and errors cite exist.
func TestTheCodeCitesPagesThatExist(t *testing.T) {
	t.Chdir(top)
	citation := regexp.MustCompile(`(docs/[\w/-]+\.md)(?:#([\w-]+))?`)
	for _, extension := range []string{".go", ".sql", ".yaml", ".service"} {
		for file, source := range sources(t, extension) {
			for _, c := range citation.FindAllStringSubmatch(source, -1) {
				// A problem type of httpkey is a name in a table, not a heading.
				page, err := os.ReadFile(c[1])
				if err != nil || c[2] != "" && !anchorsOf(string(page))[c[2]] && !strings.Contains(string(page), "`"+c[2]+"`") {
					t.Errorf("%s cites %s, which doesn't exist", file, c[0])
				}
			}
		}
	}
}

var (
	commandBlock = regexp.MustCompile(`(?m)(?:^    .*\n)+`)
	download     = regexp.MustCompile(`\b(?:go (?:get|install|run)|git clone) [^\n\x60]*github\.com/yekbar-go\S*`)
)

// The repository is not published. So a command may download Yekbar only in a block
// that tells git where it is.
func TestTheDocsNeedNoPublishedRepository(t *testing.T) {
	t.Chdir(top)
	for page, text := range sources(t, ".md") {
		text = commandBlock.ReplaceAllStringFunc(text, func(block string) string {
			if strings.Contains(block, ".insteadOf") {
				return ""
			}
			return block
		})
		for _, command := range download.FindAllString(text, -1) {
			t.Errorf("%s: %q needs a published repository; link to docs/start/install.md instead", page, command)
		}
	}
}

func TestTheReadmeBeginsWithTheTwoCommands(t *testing.T) {
	t.Chdir(top)
	const want = "    go run ./cmd/yekbar demo\n    make test\n"
	if got := commandBlock.FindString(readFile(t, "README.md")); got != want {
		t.Errorf("README.md begins with the commands %q, want %q", got, want)
	}
}

// No test can compare the meaning. This one notices a change that only one README has got.
func TestBothReadmesHaveTheSameParts(t *testing.T) {
	t.Chdir(top)
	for name, part := range map[string]*regexp.Regexp{
		"commands":                      commandBlock,
		"code":                          codeBlock,
		"links":                         regexp.MustCompile(`\((?:docs|examples)/[^)]+\)`),
		"headings, list items and rows": regexp.MustCompile(`(?m)^[#|-]+ `),
	} {
		english, persian := part.FindAllString(readFile(t, "README.md"), -1), part.FindAllString(readFile(t, "README.fa.md"), -1)
		if !slices.Equal(english, persian) {
			t.Errorf("the %s of README.fa.md are\n%q\nwant those of README.md:\n%q", name, persian, english)
		}
	}
}

// The checks of compatibility read the upgrade steps above that section.
func TestTheChangelogHasASectionForTheRelease(t *testing.T) {
	if _, err := release.ReadSteps(top); err != nil {
		t.Error(err)
	}
}

// sources returns the texts of the repository's files with an extension, by their paths.
func sources(t *testing.T, extension string) map[string]string {
	t.Helper()
	texts := map[string]string{}
	err := filepath.WalkDir(".", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && path != "." && notOurs.MatchString(d.Name()):
			return fs.SkipDir
		case !d.IsDir() && filepath.Ext(path) == extension:
			texts[path] = readFile(t, path)
		}
		return nil
	})
	if err != nil || len(texts) == 0 {
		t.Fatalf("found no file *%s: %v", extension, err)
	}
	return texts
}

// notOurs matches the folders that tools and tests make.
var notOurs = regexp.MustCompile(`^(\..*|bin|dist|node_modules|venv)$`)

// anchorsOf returns the anchors that GitHub gives to the headings of a page.
func anchorsOf(page string) map[string]bool {
	anchors := map[string]bool{}
	for _, h := range heading.FindAllStringSubmatch(codeBlock.ReplaceAllString(page, ""), -1) {
		text := notInSlug.ReplaceAllString(strings.ToLower(markdownLink.ReplaceAllString(h[1], "$1")), "")
		anchors[strings.ReplaceAll(text, " ", "-")] = true
	}
	return anchors
}

func readFile(t *testing.T, name string) string {
	t.Helper()
	b, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}
