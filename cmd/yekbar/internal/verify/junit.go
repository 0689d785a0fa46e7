package verify

import (
	"cmp"
	"encoding/xml"
	"io"
)

type junitSuites struct {
	XMLName xml.Name   `xml:"testsuites"`
	Suite   junitSuite `xml:"testsuite"`
}

type junitSuite struct {
	Name     string      `xml:"name,attr"`
	Tests    int         `xml:"tests,attr"`
	Failures int         `xml:"failures,attr"`
	Errors   int         `xml:"errors,attr"`
	Skipped  int         `xml:"skipped,attr"`
	Time     float64     `xml:"time,attr"`
	Cases    []junitCase `xml:"testcase"`
}

type junitCase struct {
	Name    string     `xml:"name,attr"`
	Class   string     `xml:"classname,attr"`
	Time    float64    `xml:"time,attr"`
	Failure *junitNote `xml:"failure"`
	Error   *junitNote `xml:"error"`
	Skipped *junitNote `xml:"skipped"`
	Output  string     `xml:"system-out,omitempty"`
}

type junitNote struct {
	Message string `xml:"message,attr"`
	Text    string `xml:",chardata"`
}

// WriteJUnit writes the XML that CI systems read. A check that could not be tested is an
// error there, so that it doesn't look like a success.
func (r *Report) WriteJUnit(w io.Writer) error {
	suite := junitSuite{Name: "yekbar verify", Tests: len(r.Checks), Failures: r.count(Broken), Time: r.Seconds}

	for _, c := range r.Checks {
		test := junitCase{Name: c.Name, Class: "yekbar.verify", Time: c.Seconds}
		switch {
		case c.Skipped:
			suite.Skipped++
			test.Skipped = &junitNote{Message: "left out by a flag"}
		case c.Verdict == Broken:
			test.Failure = &junitNote{Message: "broken: " + c.Guarantee, Text: c.details()}
		case c.Accepted:
			test.Output = c.details()
		case c.open():
			suite.Errors++
			test.Error = &junitNote{Message: string(c.Verdict), Text: cmp.Or(c.details(), r.Error)}
		}
		suite.Cases = append(suite.Cases, test)
	}

	text, err := xml.MarshalIndent(junitSuites{Suite: suite}, "", "  ")
	if err != nil {
		return err
	}
	_, err = io.WriteString(w, xml.Header+string(text)+"\n")
	return err
}
