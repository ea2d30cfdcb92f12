package repo

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const recipesPage = "docs/internals/recipes.md"

func readText(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(name)
	require.NoError(t, err)
	return string(text)
}

func TestTheRecipeForAModuleShowsTheCompiledFiles(t *testing.T) {
	page := readText(t, recipesPage)
	for _, name := range []string{"modules/testdata/recipe/motd.go", "test/kinds/motd_test.go"} {
		isShown := strings.Contains(page, "```go\n"+readText(t, name)+"```\n")
		assert.True(t, isShown, "copy %s into %s", name, recipesPage)
	}
}

func TestTheRecipesNameFilesThatExist(t *testing.T) {
	// Capitals stand for what the reader chooses.
	path := regexp.MustCompile("`((?:docs|engine|internal|lab|modules|runbooks|test)/[a-z0-9_/.-]+)`")
	matches := path.FindAllStringSubmatch(readText(t, recipesPage), -1)
	require.NotEmpty(t, matches)
	for _, match := range matches {
		_, err := os.Stat(match[1])
		assert.NoError(t, err)
	}
}
