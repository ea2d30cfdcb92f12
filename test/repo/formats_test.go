package repo

import (
	"os"
	"path"
	"regexp"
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
	rows := regexp.MustCompile(`(?m)^\| .*\|(.*)\|$`).FindAllStringSubmatch(string(page), -1)
	require.NotEmpty(t, rows)
	exists := testNames(t)
	for _, row := range rows {
		if row[0] == "| stored | test |" {
			continue
		}
		for name := range strings.SplitSeq(row[1], ",") {
			name = strings.Trim(name, " `")
			assert.True(t, exists[name], "there is no test %q, in the row\n%s", name, row[0])
		}
	}
}
