package repo

import (
	"io/fs"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/base/suggest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A report keeps a command on one line only if it knows the program.
func TestEverySuggestedProgramIsKnown(t *testing.T) {
	suggested := regexp.MustCompile(`(?:\(check: |[Rr]un ` + "`" + `|[Ss]ee ` + "`" + `)([a-z][a-z0-9-]+ [^"]+)`)
	known := regexp.MustCompile(`^` + suggest.AnyCommand)
	repository, found := os.DirFS("."), 0
	for _, folder := range []string{"cli", "engine", "internal", "modules", "runbooks"} {
		require.NoError(t, fs.WalkDir(repository, folder, func(name string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
				return err
			}
			text, err := fs.ReadFile(repository, name)
			for _, match := range suggested.FindAllStringSubmatch(string(text), -1) {
				found++
				assert.Regexp(t, known, match[1], "%s: add the program to the list in package suggest", name)
			}
			return err
		}))
	}
	require.Positive(t, found)
}
