package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/modules"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const dir = "../../docs/reference/modules"

func TestReferencePagesAreCurrent(t *testing.T) {
	want := pages(modules.All())
	for name, text := range want {
		got, err := os.ReadFile(filepath.Join(dir, name))
		require.NoError(t, err, "run: make docs")
		require.Equal(t, text, string(got), "%s is out of date; run: make docs", name)
	}
	have, err := filepath.Glob(filepath.Join(dir, "*.md"))
	require.NoError(t, err)
	require.Len(t, have, len(want), "a page of a module that is no more; run: make docs")
}

func TestWriteRemovesPagesOfModulesThatAreNoMore(t *testing.T) {
	to := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(to, "gone.md"), nil, 0o600))
	require.NoError(t, write(to, map[string]string{"x.md": "text"}))
	require.NoFileExists(t, filepath.Join(to, "gone.md"))
	text, err := os.ReadFile(filepath.Join(to, "x.md"))
	require.NoError(t, err)
	require.Equal(t, "text", string(text))
}

// The test follows the references of the finished pages, as a reader does.
func TestEveryArgumentAndOutputIsDescribedOnItsPageOrOneLinkAway(t *testing.T) {
	files := pages(modules.All())
	flat := func(text string) string {
		return strings.Join(strings.Fields(strings.ReplaceAll(text, `\<`, "<")), " ")
	}
	reference := regexp.MustCompile(`(?m)^(?:As |The same as |\[Common).*?\]\((\w+\.md)`)
	for _, m := range modules.All() {
		name := m.Spec().Name + ".md"
		reachable := files[name]
		for _, match := range reference.FindAllStringSubmatch(files[name], -1) {
			reachable += files[match[1]]
		}
		reachable = flat(reachable)
		var check func(*schema.Body)
		check = func(body *schema.Body) {
			for _, f := range slices.Concat(body.Fields(), body.Blocks()) {
				doc := regexp.QuoteMeta(flat(f.Doc)[1:])
				assert.Regexp(t, "- \\*\\*`"+f.Name+"`\\*\\* \\([^*]*\\): ."+doc, reachable, name)
				if f.Body != nil {
					check(f.Body)
				}
			}
		}
		check(m.Args())
		check(m.Outputs())
	}
}

func TestAPageDescribesItsRequiredArgumentsItself(t *testing.T) {
	files := pages(modules.All())
	for _, m := range modules.All() {
		for _, f := range m.Args().Fields() {
			if f.Required {
				assert.Contains(t, files[m.Spec().Name+".md"], "- **`"+f.Name+"`**", m.Spec().Name)
			}
		}
	}
}

func TestNoCellOfTheManualPointsBelow(t *testing.T) {
	pages, err := filepath.Glob(filepath.Join(dir, "*.md"))
	require.NoError(t, err)
	others, err := filepath.Glob(filepath.Join(dir, "..", "*.md"))
	require.NoError(t, err)
	for _, path := range append(pages, others...) {
		text, err := os.ReadFile(path)
		require.NoError(t, err)
		require.NotContains(t, string(text), "More below", path)
	}
}

func TestAPageBeginsWithItsExample(t *testing.T) {
	for _, m := range modules.All() {
		text := page(m, fieldLists(m))
		require.Regexp(t, "^.*\n# .*\n\n.*\n\n```hcl\n", text)
		for line := range strings.Lines(m.Spec().Doc) {
			require.Contains(t, text, line)
		}
	}
}

func TestPlaceholdersAreEscapedOnlyOutsideCode(t *testing.T) {
	const unchanged = "<!-- note --> `vm:<id>`\n```hcl\npool \"<name>\"\n```\n"
	require.Equal(t, unchanged+`ct:\<id>`, escapePlaceholders(unchanged+"ct:<id>"))
}
