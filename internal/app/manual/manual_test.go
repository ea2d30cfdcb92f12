package manual_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/pxrun/pxrun/docs"
	"github.com/pxrun/pxrun/internal/app/manual"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	faults    = "## Inject `--fault`s\n```sh\n# a comment\n```\n### Kinds\nA disk can stop.\n"
	reference = "# Lab rules\nSee [the guide](../guides/lab.md#stop-a-disk) and [kinds](#kinds).\n" + faults + "## Limits\nNone.\n"
)

func small() manual.Manual {
	return manual.Load(fstest.MapFS{
		"README.md":           {Data: []byte("# Index\nDisks stop.\n")},
		"guides/lab.md":       {Data: []byte("# The lab\n## Stop a disk\n<!-- formerly guides/pull-drive reference/faults -->\nText.\n")},
		"reference/README.md": {Data: []byte("# Reference\n")},
		"reference/lab.md":    {Data: []byte("<!-- Generated -->\n<a id=\"top\"></a>\n" + reference)},
	}, "# Changelog\n## 2027-01-05\nText.\n")
}

func whole(t *testing.T) manual.Manual {
	t.Helper()
	changelog, err := os.ReadFile("../../../CHANGELOG.md")
	require.NoError(t, err)
	return manual.Load(docs.Pages, string(changelog))
}

func TestAPageIsFoundByEachFormOfItsPath(t *testing.T) {
	m := small()
	for typed, want := range map[string]string{
		"":                                 "README",
		"docs/":                            "README",
		"reference/":                       "reference/README",
		"lab":                              "guides/lab",
		"docs/reference/lab.md).":          "reference/lab",
		"../reference/lab.md#kinds":        "reference/lab#kinds",
		"updating":                         "CHANGELOG",
		"docs/updating.md#one-time-steps":  "CHANGELOG",
		"changelog":                        "CHANGELOG",
		"../CHANGELOG.md#2027-01-05":       "CHANGELOG#2027-01-05",
		"reference/lab#gone":               "reference/lab",
		"pull-drive":                       "guides/lab#stop-a-disk",
		"docs/reference/faults.md#kinds":   "guides/lab#stop-a-disk",
		"/usr/share/doc/pxrun/docs/lab.md": "guides/lab",
	} {
		section, found := m.Find(typed)
		require.True(t, found, typed)
		assert.Equal(t, want, section.Name(), typed)
	}
	for _, typed := range []string{"ab", "ha", "drive", "guides/faults", "docs/guides/gone.md", "stop disk", "gone#kinds"} {
		_, found := m.Find(typed)
		assert.False(t, found, typed)
	}
}

func TestASectionHasItsSubsectionsAndAPageHasAll(t *testing.T) {
	section, _ := small().Find("lab#inject---faults")
	assert.Equal(t, faults, section.Text)
	page, _ := small().Find("reference/lab")
	assert.Equal(t, reference, page.Text)
	assert.Equal(t, "Lab rules", page.Heading)
	assert.Equal(t, "# Lab rules\nSee the guide (docs/guides/lab.md#stop-a-disk) and kinds.\n", strings.Split(page.Plain(), "##")[0])
}

func TestALinkToAPageForDevelopersSaysWhereThatPageIs(t *testing.T) {
	section := manual.Section{Page: "docs/guides/lab.md", Text: "[why](../adr/lab.md#adr-6), [layouts](choose-architecture.md)"}
	assert.Equal(t, "why (docs/adr/lab.md#adr-6 in pxrun's source), layouts (docs/guides/choose-architecture.md)", section.Plain())
	for _, typed := range []string{"../internals/lab.md#faults", "docs/adr/", "architecture.md"} {
		assert.True(t, manual.IsForDevelopers(typed), typed)
	}
	assert.False(t, manual.IsForDevelopers("architecture"), "a plain word is a search")
}

func TestOnlyTheUsersPagesAreEmbedded(t *testing.T) {
	require.NoError(t, fs.WalkDir(os.DirFS("../../../docs"), ".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(name, ".md") {
			return err
		}
		forDevelopers := name == "architecture.md" || strings.HasPrefix(name, "adr/") || strings.HasPrefix(name, "internals/")
		_, err = fs.Stat(docs.Pages, name)
		assert.Equal(t, !forDevelopers, err == nil, "does docs/docs.go embed %s?", name)
		assert.Equal(t, forDevelopers, manual.IsForDevelopers(name), name)
		return nil
	}))
}

func TestATerminalGetsATableAsAList(t *testing.T) {
	section := manual.Section{Text: "| flag | use |\n|---|---|\n| -v | more |\nls | wc\n"}
	assert.Equal(t, "- flag\n    - use\n\n- -v\n    - more\nls | wc\n", section.Plain())
}

// ranked searches a manual that has the given pages.
func ranked(query string, pages map[string]string) []string {
	files := fstest.MapFS{}
	for name, text := range pages {
		files[name] = &fstest.MapFile{Data: []byte(text)}
	}
	return lists.Map(manual.Load(files, "").Search(query), (*manual.Section).Name)
}

func TestHeadingsMatchBeforeText(t *testing.T) {
	pages := map[string]string{"guides/b.md": "# B\nDisks stop.\n", "guides/c.md": "# Stop a disk\n"}
	assert.Equal(t, []string{"guides/c", "guides/b"}, ranked("Stopping the disks?", pages))
}

func TestARareWordWeighsMoreAndNoWordIsRequired(t *testing.T) {
	pages := map[string]string{"guides/b.md": "# B\nnode\n", "guides/c.md": "# C\nnode\n", "guides/d.md": "# D\ntape\n"}
	assert.Equal(t, []string{"guides/d", "guides/b", "guides/c"}, ranked("node tape xyzzy plugh", pages))
	assert.Empty(t, ranked("xyzzy", pages))
}

func TestTwoWordsWeighMoreThanOneWordTwice(t *testing.T) {
	pages := map[string]string{"guides/b.md": "# B\nnode node\n", "guides/c.md": "# C\ntape tape\n", "guides/d.md": "# D\nnode tape\n"}
	assert.Equal(t, "guides/d", ranked("node tape", pages)[0])
}

func TestGuidesComeFirst(t *testing.T) {
	pages := map[string]string{
		"reference/b.md":         "# B\ntape\n",
		"reference/modules/c.md": "# C\ntape\n",
		"guides/d.md":            "# D\ntape\n",
	}
	assert.Equal(t, []string{"guides/d", "reference/modules/c", "reference/b"}, ranked("tape", pages))
}

func TestFormsOfAWordMatchButFillersDoNot(t *testing.T) {
	pages := map[string]string{"guides/b.md": "# B\nHow it has migrated automatically.\n"}
	assert.NotEmpty(t, ranked("migrations", pages))
	assert.NotEmpty(t, ranked("automatic", pages))
	assert.Empty(t, ranked("how?", pages))
	assert.Empty(t, ranked("HA", pages))
}

func TestNoPageShowsHTML(t *testing.T) {
	tag := regexp.MustCompile(`<!--|</\w+>|<(a|br|hr|img)\b`)
	for _, section := range whole(t) {
		assert.Empty(t, tag.FindString(section.Text), section.Name())
	}
}

func TestPlaceholdersAreNotHTML(t *testing.T) {
	const text = "# Hosts\nWrite `results[<host>]` or <address>.\n"
	page, _ := manual.Load(fstest.MapFS{"hosts.md": {Data: []byte(text)}}, "").Find("hosts")
	assert.Equal(t, text, page.Plain())
}

func TestTheWordsOfAFormerNameFindTheSuccessor(t *testing.T) {
	assert.Equal(t, []string{"guides/lab#stop-a-disk"}, lists.Map(small().Search("pull drive"), (*manual.Section).Name))
}

// released-paths.txt lists the users' pages of all releases. If you remove one, name it in its successor: see Section.former.
func TestEveryPageOfAReleaseHasASuccessor(t *testing.T) {
	m := whole(t)
	paths, err := os.ReadFile("testdata/released-paths.txt")
	require.NoError(t, err)
	for path := range strings.FieldsSeq(string(paths)) {
		short := strings.TrimSuffix(strings.TrimPrefix(path, "docs/"), ".md")
		for _, typed := range []string{path, short, filepath.Base(short)} {
			_, found := m.Find(typed)
			assert.True(t, found, typed)
		}
	}
}

func TestScenarioAnAdminsWordsFindThePageAmongTheFirstThree(t *testing.T) {
	m := whole(t)
	for query, name := range map[string]string{
		"exclude host from upgrade":            "guides/recipes#skip-a-node",
		"How do I remove nodes?":               "guides/recipes#remove-a-node",
		"automatic updates":                    "guides/unattended",
		"ha":                                   "reference/modules/ha_resource",
		"letsencrypt cloudflare dns challenge": "reference/modules/acme",
	} {
		found := lists.Map(m.Search(query), (*manual.Section).Name)
		require.Greater(t, len(found), 3, query)
		assert.Contains(t, found[:3], name, query)
	}
}

func TestScenarioASymptomFindsItsProblem(t *testing.T) {
	m := whole(t)
	for symptom, check := range map[string]string{
		"guest agent no longer responds": "agent",
		"corosync link slow":             "links",
		"clock not synchronised":         "time",
		"/etc/pve not writable":          "pmxcfs",
		"zfs pool lost disk":             "zfs",
		"placement groups inactive":      "ceph_unavailable",
		"bond member down":               "bonds",
		"vm paused after error":          "paused",
	} {
		found := lists.Map(m.Search(symptom), (*manual.Section).Name)
		require.Greater(t, len(found), 3, symptom)
		assert.Contains(t, found[:3], "reference/troubleshooting#"+check, symptom)
	}
}
