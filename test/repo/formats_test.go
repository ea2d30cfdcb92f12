package repo

import (
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// formatsPage is for contributors, and the only page of docs that names tests.
const formatsPage = "docs/internals/compatibility.md"

// testNames has each test as PACKAGE.TEST, and each script below a testdata as PACKAGE/FILE.
func testNames(t *testing.T) map[string]bool {
	names := map[string]bool{}
	texts(t, func(file, text string) {
		if dir, _, below := strings.Cut(file, "/testdata/"); below && path.Ext(file) == ".txtar" {
			names[path.Base(dir)+"/"+path.Base(file)] = true
		}
		if !strings.HasSuffix(file, "_test.go") {
			return
		}
		for _, rest := range strings.Split(text, "\nfunc Test")[1:] {
			name, _, _ := strings.Cut(rest, "(")
			names[path.Base(path.Dir(file))+".Test"+name] = true
		}
	})
	return names
}

func TestEveryStoredFormatNamesATest(t *testing.T) {
	page, err := os.ReadFile(formatsPage)
	require.NoError(t, err)
	reference := regexp.MustCompile("`(\\w+\\.Test[\\w*]+|\\w+/[\\w*-]+\\.txtar)`")
	rows := regexp.MustCompile(`(?m)^\| .*\|$`).FindAllString(string(page), -1)
	require.NotEmpty(t, rows)
	for _, row := range rows {
		if row != "| stored | test |" {
			assert.Regexp(t, reference, row, "the row names no test")
		}
	}
	names := slices.Collect(maps.Keys(testNames(t)))
	for _, found := range reference.FindAllStringSubmatch(string(page), -1) {
		exists := slices.ContainsFunc(names, func(name string) bool {
			isMatch, _ := path.Match(found[1], name) // the pattern has only letters and stars
			return isMatch
		})
		assert.True(t, exists, "there is no test %q", found[1])
	}
}
