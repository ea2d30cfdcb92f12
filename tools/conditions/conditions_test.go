package main

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDenseFormsAreRefusedOnChangedLines(t *testing.T) {
	for code, want := range map[string]string{
		"return a || b && c":                 mixed,
		"x := a && b || c || d":              mixed,
		"return (a && b) || (c && (d || e))": "",
		"if now.Open = false; now.Due {}":    untested,
		"if n := f(); other.n > 0 {}":        untested,
		"if f(); ready {}":                   untested,
		"if a {} else if b = 1; c {}":        untested,
		"if _, err := f(); err != nil {}":    "",
		"if s.n++; s.n > 3 {}":               "",
		"if r := f(); g(r.Size) {}":          "",
	} {
		text := "package p\nfunc _() {\n" + code + "\n}"
		require.NoError(t, check("p.go", text, []span{{1, 2}, {4, 4}}), code)
		err := check("p.go", text, []span{{3, 3}})
		if want == "" {
			require.NoError(t, err, code)
		} else {
			require.ErrorContains(t, err, want, code)
		}
	}
}

func TestADiffTellsItsNewLines(t *testing.T) {
	const diff = "+++ a/b.go\n@@ -1 +1 @@\n+x\n@@ -5,2 +4,0 @@\n@@ -9,0 +8,3 @@ func\n+++ /dev/null\n@@ -1,9 +0,0 @@\n"
	require.Equal(t, map[string][]span{"a/b.go": {{1, 1}, {8, 10}}}, changedLines(diff))
}
