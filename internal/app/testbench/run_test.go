package testbench

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/stretchr/testify/require"
)

// resultsOf runs the tests in a folder with these files. They build no lab, so there is no program.
func resultsOf(t *testing.T, only string, files map[string]string) ([]report.Tested, error) {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	found, err := Files(nil, []string{dir})
	require.NoError(t, err)
	r := &Runner{Timeout: time.Minute, Parallel: 3, Secrets: &secret.Redactor{}}
	jobs, err := r.Collect(t.Context(), found, regexp.MustCompile(only), func(diag.List) error { return nil })
	return slices.Collect(r.Results(t.Context(), jobs)), err
}

func TestResultsComeInTheOrderOfTheFiles(t *testing.T) {
	results, err := resultsOf(t, "", map[string]string{
		"a_test.lua":      `test("passes", function() end) test("fails", function() error("no") end)`,
		"b/b_test.lua":    `x = = 1`,
		"c_test.lua":      `local x = 1`,
		".git/d_test.lua": `test("hidden", function() end)`,
		"helper.lua":      `test("no test file", function() end)`,
	})
	require.NoError(t, err)
	require.Len(t, results, 4)
	require.Equal(t, "passes", results[0].Name)
	require.Empty(t, results[0].Failure)
	require.Contains(t, results[1].Failure, "a_test.lua:1: no")
	require.Contains(t, results[2].Failure, "b_test.lua:1:")
	require.Contains(t, results[3].Failure, "the file contains no test")
}

func TestAFilterThatMatchesNothingIsRefused(t *testing.T) {
	_, err := resultsOf(t, "^b", map[string]string{"a_test.lua": `test("a", function() end)`})
	require.ErrorContains(t, err, `has a name that matches "^b"`)
}
