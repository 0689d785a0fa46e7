package console

import (
	"cmp"
	"html/template"
	"regexp"
	"slices"
	"strings"
	"time"
)

// Findings of the checks, warnings of workers and refusals of plans reach the console as finished
// English sentences. The commands print the same ones, and workers store theirs in the database.
// So the console recognises them: persian_phrases.txt has each with {0}, {1} and so on in place of
// its values. A value may be a phrase itself. A text that fits no phrase stays as it is, such as
// the error of a database, or the warning of another release.

// A phrase is an English sentence with values, and its translation.
type phrase struct {
	fixed       []string // the English words before, between and after the values
	weight      int      // their length; of two phrases that fit, the heavier one is meant
	translation string   // with commands and names in backquotes
}

// readPhrases returns the phrases of a file, the heaviest first.
func readPhrases(name string) (all []phrase) {
	for english, translation := range readTranslations(name) {
		fixed := placeholder.Split(english, -1)
		all = append(all, phrase{fixed, len(strings.Join(fixed, "")), translation})
	}

	slices.SortFunc(all, func(a, b phrase) int { return cmp.Or(b.weight-a.weight, slices.Compare(a.fixed, b.fixed)) })
	return all
}

// valuesIn returns the values of a text that fits the phrase.
func (p phrase) valuesIn(text string) (values []string, fits bool) {
	last := len(p.fixed) - 1
	if last == 0 {
		return nil, text == p.fixed[0]
	}

	text, begins := strings.CutPrefix(text, p.fixed[0])
	text, ends := strings.CutSuffix(text, p.fixed[last])
	if !begins || !ends {
		return nil, false
	}

	for _, between := range p.fixed[1:last] {
		value, rest, found := strings.Cut(text, between)
		if !found {
			return nil, false
		}
		values = append(values, value)
		text = rest
	}
	values = append(values, text)

	// One word is too little to recognise a sentence: "{0} bytes" would also fit the error of a handler.
	isOneWord := len(englishWord.FindAllString(strings.Join(p.fixed, " "), 2)) == 1
	return values, !isOneWord || !strings.Contains(strings.Join(values, ""), " ")
}

var (
	englishWord = regexp.MustCompile(`[A-Za-z]+`)
	number      = regexp.MustCompile(`^\d+\+?$`)
)

// recognise returns the phrase that fits a text best. Its weight is 0 if none fits.
func (l language) recognise(text string) (p phrase, values []string) {
	for _, p := range l.phrases() {
		if values, fits := p.valuesIn(text); fits {
			return p, values
		}
	}
	return phrase{}, nil
}

// told translates an English text of another package.
func (l language) told(text string) template.HTML {
	p, values := l.recognise(text)

	// Many findings begin with the name of a consumer.
	if name, rest, found := strings.Cut(text, ": "); found && !strings.Contains(name, " ") {
		if ofRest, _ := l.recognise(rest); ofRest.weight > p.weight {
			return element("bdi", name) + ": " + l.told(rest)
		}
	}
	if p.weight == 0 {
		return english(template.HTML(escape(text)))
	}

	valueOf := func(mark string) string { return values[mark[1]-'0'] }
	var all template.HTML
	for i, piece := range strings.Split(p.translation, "`") {
		if isQuoted := i%2 == 1; isQuoted {
			all += code(placeholder.ReplaceAllStringFunc(piece, valueOf))
			continue
		}
		all += template.HTML(placeholder.ReplaceAllStringFunc(escape(piece), func(mark string) string { return string(l.toldValue(valueOf(mark))) }))
	}
	return all
}

// toldValue translates a value of a phrase.
func (l language) toldValue(value string) template.HTML {
	d, notDuration := time.ParseDuration(value)
	switch {
	case value == "":
		return ""
	case number.MatchString(value):
		return template.HTML(l.digits.Replace(value))
	case notDuration == nil:
		return template.HTML(escape(l.duration(d.Abs())))
	case strings.HasPrefix(value, "yekbar "):
		return code(value)
	}
	return l.told(value)
}

// checkName translates the name of a check. In the file it stands in brackets, so that it doesn't
// fit a consumer with the same name.
func (l language) checkName(name string) template.HTML {
	if p, _ := l.recognise("[" + name + "]"); p.weight > 0 {
		return template.HTML(escape(p.translation))
	}
	return english(template.HTML(escape(name)))
}

// ownName stands in the place of a person's name if a worker has made a change.
const ownName = "yekbar"

// reasonBy writes the reason for a change. A person's reason stays as it is.
func (l language) reasonBy(name, reason string) template.HTML {
	if name == ownName {
		return l.told(reason)
	}
	return element("bdi", reason)
}
