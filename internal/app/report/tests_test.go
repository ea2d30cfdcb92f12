package report_test

import (
	"encoding/xml"
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/stretchr/testify/require"
)

// ran are tests as they may come: with signs that a format has a meaning for.
var ran = report.Tests{
	{File: "a_test.lua", Line: 3, Name: "it's #1", Took: 1500 * time.Millisecond, Log: "hello\n"},
	{File: "a_test.lua", Line: 9, Name: "a <b> & c", Took: time.Second, Failure: "a_test.lua:10: the values differ\n  have: 1\n  want: ]]>", Output: "one\n\x1b[31mtwo\n"},
	{File: "b_test.lua", Line: 1, Name: "the file can be read", Failure: "b_test.lua:1: syntax error"},
}

func TestTestsInTAP(t *testing.T) {
	var b strings.Builder
	require.NoError(t, report.WriteTAP(&b, ran))
	require.Equal(t, `TAP version 13
1..3
ok 1 - a_test.lua: it's \#1
  ---
  file: "a_test.lua"
  line: 3
  duration_ms: 1500
  log: "hello"
  ...
not ok 2 - a_test.lua: a <b> & c
  ---
  message: |
    a_test.lua:10: the values differ
      have: 1
      want: ]]>
  file: "a_test.lua"
  line: 9
  duration_ms: 1000
  output: |
    one
    two
  ...
not ok 3 - b_test.lua: the file can be read
  ---
  message: "b_test.lua:1: syntax error"
  file: "b_test.lua"
  line: 1
  duration_ms: 0
  ...
`, b.String())
}

func TestTestsInJUnit(t *testing.T) {
	var b strings.Builder
	require.NoError(t, report.WriteJUnit(&b, ran, 3*time.Second))
	var read struct {
		Tests    int    `xml:"tests,attr"`
		Failures int    `xml:"failures,attr"`
		Time     string `xml:"time,attr"`
		Suites   []struct {
			Name     string `xml:"name,attr"`
			Failures int    `xml:"failures,attr"`
			Time     string `xml:"time,attr"`
			Cases    []struct {
				Name    string `xml:"name,attr"`
				Log     string `xml:"system-out"`
				Failure string `xml:"failure"`
			} `xml:"testcase"`
		} `xml:"testsuite"`
	}
	require.NoError(t, xml.Unmarshal([]byte(b.String()), &read))
	require.Equal(t, []any{3, 2, "3.000", 2}, []any{read.Tests, read.Failures, read.Time, len(read.Suites)})
	a := read.Suites[0]
	require.Equal(t, []any{"a_test.lua", 1, "2.500"}, []any{a.Name, a.Failures, a.Time})
	require.Equal(t, "hello", a.Cases[0].Log)
	require.Equal(t, "a <b> & c", a.Cases[1].Name)
	require.Equal(t, ran[1].Failure+"\n\nThe last run printed:\none\ntwo", a.Cases[1].Failure)
}

func TestTestsForPeople(t *testing.T) {
	var b strings.Builder
	for _, one := range ran {
		require.NoError(t, report.Look{}.WriteTest(&b, one, false))
	}
	require.NoError(t, report.Look{}.WriteTestSummary(&b, ran, 3*time.Second))
	require.Equal(t, `ok    a_test.lua: it's #1  1.5s
FAIL  a_test.lua: a <b> & c  1.0s
      a_test.lua:10: the values differ
        have: 1
        want: ]]>
      The last run printed:
      one
      two
FAIL  b_test.lua: the file can be read  0ms
      b_test.lua:1: syntax error

2 of 3 tests failed in 3.0s
`, b.String())
}
