package report

import (
	"encoding/xml"
	"fmt"
	"io"
	"strings"
	"time"
)

// WriteTAP writes tests in the Test Anything Protocol. It is version 13, which all harnesses read: prove refuses 14.
func WriteTAP(w io.Writer, all Tests) error {
	var b strings.Builder
	fmt.Fprintf(&b, "TAP version 13\n1..%d\n", len(all))
	escape := strings.NewReplacer(`\`, `\\`, "#", `\#`)
	for i, t := range all {
		status := "ok"
		if t.Failure != "" {
			status = "not ok"
		}
		fmt.Fprintf(&b, "%s %d - %s\n  ---\n", status, i+1, escape.Replace(Clean(t.File+": "+t.Name)))
		detail(&b, "message", Clean(t.Failure))
		detail(&b, "file", t.File)
		fmt.Fprintf(&b, "  line: %d\n  duration_ms: %d\n", t.Line, t.Took.Milliseconds())
		detail(&b, "output", tail(failing(t, t.Output)))
		detail(&b, "log", tail(t.Log))
		detail(&b, "not_tried", Clean(t.NotTried))
		b.WriteString("  ...\n")
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// detail writes a text of the block below a test point, in the part of YAML that harnesses know: no indicators, and blank lines as deep
// as the others.
func detail(b *strings.Builder, name, text string) {
	text = strings.TrimSpace(text)
	if strings.Contains(text, "\n") {
		fmt.Fprintf(b, "  %s: |\n    %s\n", name, strings.ReplaceAll(text, "\n", "\n    "))
	} else if text != "" {
		fmt.Fprintf(b, "  %s: \"%s\"\n", name, strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(text))
	}
}

// failing is a text that only failures show.
func failing(t Tested, text string) string {
	if t.Failure == "" {
		return ""
	}
	return text
}

// WriteJUnit writes tests as the XML file that CI systems read: a suite for each file.
func WriteJUnit(w io.Writer, all Tests, took time.Duration) error {
	root := junitRoot{Tests: len(all), Failures: all.Failed(), Time: seconds(took)}
	for _, t := range all {
		n := len(root.Suites)
		if n == 0 || root.Suites[n-1].Name != t.File {
			root.Suites = append(root.Suites, junitSuite{Name: t.File})
			n++
		}
		s := &root.Suites[n-1]
		one := junitCase{Name: Clean(t.Name), Class: t.File, File: t.File, Line: t.Line, Time: seconds(t.Took), Log: tail(t.Log)}
		one.NotTried = Clean(t.NotTried)
		if t.Failure != "" {
			text := Clean(t.Failure)
			first, _, _ := strings.Cut(text, "\n")
			if out := tail(t.Output); out != "" {
				text += "\n\nThe last run printed:\n" + out
			}
			one.Failure = &junitFailure{Message: first, Type: "failure", Text: text}
			s.Failures++
		}
		s.Tests++
		s.took += t.Took
		s.Time = seconds(s.took)
		s.Cases = append(s.Cases, one)
	}
	text, err := xml.MarshalIndent(root, "", "  ")
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(w, "%s%s\n", xml.Header, text)
	return err
}

func seconds(d time.Duration) string { return fmt.Sprintf("%.3f", d.Seconds()) }

type junitRoot struct {
	XMLName  xml.Name     `xml:"testsuites"`
	Tests    int          `xml:"tests,attr"`
	Failures int          `xml:"failures,attr"`
	Time     string       `xml:"time,attr"`
	Suites   []junitSuite `xml:"testsuite"`
}

type junitSuite struct {
	Name     string      `xml:"name,attr"`
	Tests    int         `xml:"tests,attr"`
	Failures int         `xml:"failures,attr"`
	Time     string      `xml:"time,attr"`
	Cases    []junitCase `xml:"testcase"`

	took time.Duration
}

type junitCase struct {
	Name     string        `xml:"name,attr"`
	Class    string        `xml:"classname,attr"`
	File     string        `xml:"file,attr"`
	Line     int           `xml:"line,attr"`
	Time     string        `xml:"time,attr"`
	Failure  *junitFailure `xml:"failure"`
	Log      string        `xml:"system-out,omitempty"`
	NotTried string        `xml:"system-err,omitempty"`
}

type junitFailure struct {
	Message string `xml:"message,attr"`
	Type    string `xml:"type,attr"`
	Text    string `xml:",chardata"`
}
