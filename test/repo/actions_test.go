package repo

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// An action that is a bare string may have no row in the package audit. Erasing and restoring
// would then skip its entries. Tests spell actions out, to show that they don't change.
func TestNoAuditActionIsABareString(t *testing.T) {
	t.Chdir(top)
	bare := regexp.MustCompile(strings.Join([]string{
		`\bAction(:| [!=]?=) +"[a-z-]+"`,               // the field of an entry
		`\baction(:| :?=) +"[a-z-]+"`,                  // a value on its way there
		`\.(act|change)\(ctx, "[a-z-]+"`,               // the same in the outbox
		`\baction("\) ?\+ ?")? (=|<>|IN) \(?'[a-z-]+'`, // SQL
	}, "|"))
	tests := below(`test|internal/storage/storetest`)
	files, _ := readImports(t)
	for file := range files {
		if strings.HasSuffix(file, "_test.go") || tests.MatchString(file) {
			continue
		}
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, found := range bare.FindAll(source, -1) {
			t.Errorf("%s has %s; use a constant of the package audit", file, found)
		}
	}
}
