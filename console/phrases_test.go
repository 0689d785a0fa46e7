package console

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/webform"
)

const phrasesFile = "persian_phrases.txt"

// shownPhrases returns the phrases of other packages that a page can show.
func shownPhrases(t *testing.T) (all []string) {
	for pattern, parts := range map[string][]string{
		"internal/operator/doctor/*.go":              nil,
		"cmd/yekbar/internal/brokers/kafka_keys.go":  {"placementFinding", "Findings"},
		"internal/catalog/tables/rows.go":            {"NeededTo"},
		"internal/storage/settings/*.go":             {"risks", "ImportRefusal"},
		"internal/records/losses/*.go":               {"offsets"},
		"internal/records/recovery/copy.go":          {"CopyText", "CopyMend"},
		"internal/operator/textfile/*.go":            {"CheckJSON", "Error", "notText"},
		"internal/operator/operate/*.go":             {"HowToResume", "newStandstill", "Losses", "checkResume", "heldUnder", "outboxRow", "Batch", "alreadySent", "changedSince", "skipChanged"},
		"internal/operator/operate/replay_batch.go":  {"Refused", "NotFound"},
		"internal/operator/operate/replay_stop.go":   {"NotFound"},
		"internal/operator/operate/outbox_change.go": {"NotFound"},
		"console/message.go":                         {"NotFound", "Actor{}"},
	} {
		found := parseSource(t, pattern).phrases(parts...)
		if len(found) == 0 {
			t.Errorf("%s has no phrases in %q", pattern, parts)
		}
		all = append(all, found...)
	}

	// A problem of a worker or a relay may be followed by its cause, and by further problems.
	for pattern, part := range map[string]string{
		"worker/internal/health/topics.go":  "Texts",
		"outbox/*.go":                       "problem{}",
		"internal/records/recovery/copy.go": "CopySummary",
	} {
		for _, problem := range parseSource(t, pattern).phrases(part) {
			all = append(all, problem+"{0}")
		}
	}

	for _, folder := range foldersWith(t, "Warning{") {
		all = append(all, parseSource(t, folder+"/*.go").phrases("Warning{}")...)
	}
	for _, folder := range foldersWith(t, `Actor{Name: "`+ownName+`"`) {
		all = append(all, parseSource(t, folder+"/*.go").phrases("Actor{}")...)
	}
	return slices.Compact(slices.Sorted(slices.Values(all)))
}

// foldersWith returns the folders of the product whose code has a text.
func foldersWith(t *testing.T, text string) (all []string) {
	root := os.DirFS("..")
	must.Succeed(t, fs.WalkDir(root, ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && slices.Contains([]string{".git", "bin", "test", "storetest"}, d.Name()):
			return fs.SkipDir
		case !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go"):
			return nil
		}

		file, err := fs.ReadFile(root, name)
		if strings.Contains(string(file), text) {
			all = append(all, filepath.Dir(name))
		}
		return err
	}))
	return slices.Compact(slices.Sorted(slices.Values(all)))
}

func TestEveryPhraseIsTranslated(t *testing.T) {
	shown, persian := shownPhrases(t), readTranslations(phrasesFile)
	for _, english := range shown {
		if persian[english] == "" {
			t.Errorf("%s lacks: %s", phrasesFile, english)
		}
	}

	// The code doesn't have the phrases of the file's second part in one piece.
	fromCode, _, _ := strings.Cut(readFile(files, phrasesFile), "\n\n#")
	for entry := range strings.SplitSeq(fromCode, "\n\n") {
		if english, _, _ := strings.Cut(entry, "\n"); !slices.Contains(shown, english) {
			t.Errorf("%s has a phrase that the code no longer has: %s", phrasesFile, english)
		}
	}
}

func TestEachPhraseIsRecognisedWithItsValues(t *testing.T) {
	fa := languages["fa"]
	for english, persian := range readTranslations(phrasesFile) {
		if !slices.Equal(placeholdersOf(english), placeholdersOf(persian)) {
			t.Errorf("the translation of %q has other values", english)
			continue
		}

		text := placeholder.ReplaceAllString(english, "«$0»")
		for _, name := range []string{"", "«name»: "} {
			got := string(fa.told(name + text))
			if left := webform.Latin(got, "name"); left != nil || !slices.Equal(placeholdersOf(got), placeholdersOf(english)) {
				t.Errorf("%q becomes %q", name+text, webform.Text(got))
			}
		}
	}
}

func TestEachCheckHasAName(t *testing.T) {
	sources, _ := filepath.Glob("../internal/operator/doctor/*.go")
	name := regexp.MustCompile(`(?:e\.(?:add|ok|skipped|failed|unreadable|ask|list)\(|(?:Check\w+|check) += )"(\w+)"|, "(\w+)", (?:Warning|Problem),`)
	persian := readTranslations(phrasesFile)
	for _, source := range sources {
		file, err := os.ReadFile(source)
		must.Succeed(t, err)
		for _, found := range name.FindAllStringSubmatch(string(file), -1) {
			if key := "[" + found[1] + found[2] + "]"; persian[key] == "" && !strings.HasSuffix(source, "_test.go") {
				t.Errorf("%s lacks: %s", phrasesFile, key)
			}
		}
	}
}

func TestAPhraseKeepsItsData(t *testing.T) {
	for text, want := range map[string]string{
		"size: a worker gave the last sign of life 1m3s ago":          "size: آخرین خبر از یک کارگر ۱ دقیقه پیش رسید",
		"no relay runs, and 12 messages wait":                         "هیچ رله\u200cای اجرا نمی\u200cشود، و ۱۲ پیام منتظر است",
		"stock has paused itself: the <b> exceeds 100 bytes":          "stock خودش مکث کرده است: the <b> exceeds 100 bytes",
		"the broker is unavailable (EOF); handlers are stuck":         "کارگزار در دسترس نیست (EOF)؛ پردازشگرها گیر کرده\u200cاند",
		"find out whether the calls were made: yekbar effects list 7": "ببینید فراخوانی\u200cها انجام شده\u200cاند یا نه: yekbar effects list 7",
		"a warning of a later release":                                "a warning of a later release",
	} {
		if got := webform.Text(string(languages["fa"].told(text))); got != want {
			t.Errorf("%q becomes %q, want %q", text, got, want)
		}
		if got := webform.Text(string(languages["en"].told(text))); got != text {
			t.Errorf("in English, %q becomes %q", text, got)
		}
	}
}
