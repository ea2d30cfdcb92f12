package main

import (
	"fmt"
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

const votes = `package votes
import (_ "embed"; "time")
const majority = 2
//go:embed rule.txt
var rule string
var isEven = func(n int) bool { return n%2 == 0 }
func quorate(n int) bool { return n > 1 }
func count[T any](all ...T) (n int) {
	defer func() { n += 10 }()
next:
	for range all { n++; continue next }
	return
}
func reset(n *int) { *n = 0 }
func rescue(saved *bool) { *saved = recover() != nil || 3 < 2 }
func twice(time time.Duration) time.Duration { return time * 2 }
`

const votesTests = `package votes
import ("os"; "os/exec"; "testing")
func TestOne(t *testing.T)     { if quorate(1) { t.Fail() } }
func TestTwo(t *testing.T)     { if !quorate(2) { t.Fail() } }
func TestSub(t *testing.T)     { t.Run("one", TestOne); t.Run("two", TestTwo) }
func TestChild(t *testing.T)   { if exec.Command(os.Args[0], "-test.run=TestOne").Run() != nil { t.Fail() } }
func TestExits(t *testing.T)   { if quorate(1) { os.Exit(1) } }
func TestFails(t *testing.T)   { t.Fail() }
func TestSkipped(t *testing.T) { t.Skip() }
func TestOthers(t *testing.T) {
	n, saved := 1, false
	reset(&n)
	func() { defer rescue(&saved); panic("lost") }()
	if majority != 2 || rule != "half" || isEven(1) || count(1, 2) != 12 || n != 0 || !saved || twice(1) != 2 { t.Fail() }
}`

func TestScenarioOnlyATestThatBeginsToFailCatchesAMutant(t *testing.T) {
	root := t.TempDir()
	for name, content := range map[string]string{"go.mod": "module votes\ngo 1.27\n", "votes.go": votes, "rule.txt": "half", "votes_test.go": votesTests} {
		require.NoError(t, os.WriteFile(filepath.Join(root, name), []byte(content), 0o600))
	}
	const switched, alone = true, false
	cases := []struct {
		verdict                             string
		isSwitched                          bool
		name, file, test, text, replacement string
	}{
		{"caught", switched, "noticed", "votes.go", "TestOne", "n > 1", "true"},
		{"SURVIVED", switched, "unnoticed", "votes.go", "TestTwo", "n > 1", "true"},
		{"SURVIVED", switched, "harmless beside a harmful one", "votes.go", "TestOne", "n > 1", "n >= 2"},
		{"caught", switched, "noticed by a subtest", "votes.go", "TestSub/one", "n > 1", "true"},
		{"SURVIVED", switched, "noticed by another subtest", "votes.go", "TestSub/two", "n > 1", "true"},
		{"caught", switched, "noticed by a child", "votes.go", "TestChild", "n > 1", "true"},
		{"caught", switched, "in a literal", "votes.go", "TestOthers", "n%2 == 0", "true"},
		{"caught", switched, "without a result", "votes.go", "TestOthers", "*n = 0", ""},
		{"caught", switched, "in a deferred call", "votes.go", "TestOthers", "n += 10", ""},
		{"SURVIVED", switched, "harmless beside a deferred call", "votes.go", "TestOthers", "n++", "n += 1"},
		{"SURVIVED", alone, "harmless beside recover", "votes.go", "TestOthers", "3 < 2", "false"},
		{"caught", alone, "a parameter hides the type of the result", "votes.go", "TestOthers", "time * 2", "time"},
		{"caught", alone, "in a constant", "votes.go", "TestOthers", "majority = 2", "majority = 1"},
		{"caught", alone, "in an embedded file", "rule.txt", "TestOthers", "half", "all"},
		{"ERROR", alone, "does not compile", "votes.go", "TestOne", "n > 1", "yes"},
		{"ERROR", alone, "does not parse", "votes.go", "TestOne", "n > 1", "true }"},
		{"ERROR", switched, "has no verdict", "votes.go", "TestExits", "n > 1", "true"},
		{"ERROR", switched, "fails anyway", "votes.go", "TestFails", "n > 1", "true"},
		{"ERROR", switched, "skipped", "votes.go", "TestSkipped", "n > 1", "true"},
		{"ERROR", switched, "no such test", "votes.go", "TestOn", "n > 1", "true"},
		{"ERROR", alone, "no such text", "votes.go", "TestOne", "n > 2", "true"},
		{"ERROR", alone, "ambiguous text", "votes.go", "TestOne", "n ", "m "},
	}
	var safeguards []safeguard
	for i, c := range cases {
		safeguards = append(safeguards,
			safeguard{place: fmt.Sprint("list:", i), prevents: c.name, file: c.file, test: c.test, text: c.text, replacement: c.replacement})
	}
	shared, err := sharedBuild(t.Context(), root, safeguards)
	require.NoError(t, err)
	var out strings.Builder
	assert.EqualError(t, tryAll(t.Context(), shared, safeguards, &out), "5 survived, and 8 could not be tried")
	for i, c := range cases {
		assert.Regexp(t, "(?m)^"+c.verdict+" +"+c.name+"$", out.String())
		assert.Equal(t, c.isSwitched, slices.Contains(shared.switches, safeguards[i].name()), c.name)
	}
	assert.Regexp(t, `list:14: the mutant does not compile.*\n.*\n.*votes.go:7:\d+: undefined: yes`, out.String())
}
