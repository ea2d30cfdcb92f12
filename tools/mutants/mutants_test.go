package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestEveryEntryMatchesTheSourceAndNamesATest(t *testing.T) {
	const root = "../.."
	safeguards, err := load(root, nil)
	require.NoError(t, err)
	for _, s := range safeguards {
		_, err := s.mutate(root)
		assert.NoError(t, err, s.place)

		files, err := filepath.Glob(filepath.Join(root, s.folder(), "*_test.go"))
		require.NoError(t, err)
		function, _, _ := strings.Cut(s.test, "/")
		declared := slices.ContainsFunc(files, func(file string) bool {
			source, err := os.ReadFile(file)
			require.NoError(t, err)
			return strings.Contains(string(source), "\nfunc "+function+"(")
		})
		assert.True(t, declared, "%s: %s has no %s", s.place, s.folder(), function)
	}
}

func TestAMalformedListIsRefused(t *testing.T) {
	for text, want := range map[string]string{
		"file a.go":                               `list:1: expected a line that begins with "#"`,
		"\n# why\nfile a.go\n- a\n+ b":            `list:4: expected a line that begins with "test"`,
		"# why\nfile a.go\ntest T\n- a":           `list:5: expected a line that begins with "+"`,
		"# why\nfile a.go\ntest T\n-\n+ b":        `list:4: nothing follows "-"`,
		"# why\nfile a.go\ntest T\n- a\n+\n+ b\n": `list:6: expected a line that begins with "#"`,
	} {
		_, err := parse("list", text)
		assert.EqualError(t, err, want)
	}
}

func TestAnEntryMayNameATestOfAnotherPackage(t *testing.T) {
	for line, folder := range map[string]string{"TestName/sub": "./engine", "test/rolling TestName/sub": "./test/rolling"} {
		all, err := parse("list", "# why\nfile engine/a.go\ntest "+line+"\n- a\n+ b")
		require.NoError(t, err)
		assert.Equal(t, folder, all[0].folder())
		assert.Equal(t, "TestName/sub", all[0].test)
	}
}

func TestScenarioOnlyATestThatBeginsToFailCatchesAMutant(t *testing.T) {
	root := t.TempDir()
	for name, content := range map[string]string{
		"go.mod":   "module votes\n",
		"votes.go": "package votes\nfunc quorate(n int) bool { return n > 1 }\n",
		"votes_test.go": `package votes
			import "testing"
			func TestOne(t *testing.T)     { if quorate(1) { t.Fail() } }
			func TestTwo(t *testing.T)     { if !quorate(2) { t.Fail() } }
			func TestFails(t *testing.T)   { t.Fail() }
			func TestSkipped(t *testing.T) { t.Skip() }`,
	} {
		require.NoError(t, os.WriteFile(filepath.Join(root, name), []byte(content), 0o600))
	}
	cases := []struct{ verdict, name, test, text, replacement string }{
		{"caught", "noticed", "TestOne", "n > 1", "true"},
		{"SURVIVED", "unnoticed", "TestTwo", "n > 1", "true"},
		{"ERROR", "does not compile", "TestOne", "n > 1", "yes"},
		{"ERROR", "fails anyway", "TestFails", "n > 1", "true"},
		{"ERROR", "skipped", "TestSkipped", "n > 1", "true"},
		{"ERROR", "no such test", "TestOn", "n > 1", "true"},
		{"ERROR", "no such text", "TestOne", "n > 2", "true"},
		{"ERROR", "ambiguous text", "TestOne", "n ", "m "},
	}
	var safeguards []safeguard
	for _, c := range cases {
		safeguards = append(safeguards,
			safeguard{prevents: c.name, file: "votes.go", test: c.test, text: c.text, replacement: c.replacement})
	}
	var out strings.Builder
	assert.EqualError(t, tryAll(t.Context(), root, safeguards, &out), "1 survived, and 6 could not be tried")
	for _, c := range cases {
		assert.Regexp(t, "(?m)^"+c.verdict+" +"+c.name+"$", out.String())
	}
}
