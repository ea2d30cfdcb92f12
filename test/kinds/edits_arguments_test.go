package kinds_test

import (
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const argumentsFile = "testdata/arguments.txt"

// unprovedArguments are the arguments of all modules that declare a state, as "module.block.argument". It leaves out
// those that have a row of edits, and those that argumentsFile lists.
func unprovedArguments(t *testing.T) map[string]bool {
	all := map[string]bool{}
	for _, m := range builtIn.All() {
		// TestEachCoreArgumentIsEditedOrOnlySteersTheRun covers the modules with this sentence.
		if m.Spec().Purpose == module.State && !strings.Contains(m.Spec().Doc, "These arguments only steer the run") {
			for _, argument := range argumentPaths(m.Args()) {
				all[m.Spec().Name+"."+argument] = true
			}
		}
	}
	text, err := os.ReadFile(argumentsFile)
	require.NoError(t, err)
	unproved := maps.Clone(all)
	for line := range strings.Lines(string(text)) {
		line, _, _ = strings.Cut(line, "#")
		for pattern := range strings.FieldsSeq(line) {
			used := false
			for argument := range all {
				if matches, _ := path.Match(pattern, argument); matches {
					used = true
					delete(unproved, argument)
				}
			}
			assert.True(t, used, "%s lists %s, which does not exist", argumentsFile, pattern)
		}
	}
	for _, e := range slices.Concat(containerEdits, vmEdits, objectEdits) {
		require.True(t, all[e.argument], "there is no argument %s", e.argument)
		delete(unproved, e.argument)
	}
	return unproved
}

// otherValues are values to try for an argument: those of the hints for drawn sites, and those of its schema.
func otherValues(all map[string]hints, name, at string, f *schema.Field) (values []string) {
	for _, line := range slices.Concat(all[name][at+" ="], all["*"][f.Name+" ="]) {
		for value := range strings.SplitSeq(line, " | ") {
			values = append(values, drawnTask{number: 1}.filled(value, "1"))
		}
	}
	values = append(values, valuesOf(f)...)
	switch {
	case f.Type == "list of string":
		values = append(values, `["other"]`)
	case strings.HasPrefix(f.Type, "map of "):
		values = append(values, `{ comment = "other" }`)
	}
	return slices.DeleteFunc(values, func(value string) bool { return strings.HasPrefix(strings.TrimLeft(value, `["`), "@") })
}

// withArgument sets an argument of the site's last task. It reports false if the task lacks the argument's block.
func withArgument(t *testing.T, site []byte, at, value string) (edited string, ok bool) {
	file, diags := hclwrite.ParseConfig(site, "", hcl.InitialPos)
	require.Empty(t, diags)
	last := func(b *hclwrite.Body) *hclwrite.Body { return b.Blocks()[len(b.Blocks())-1].Body() }
	body, names := last(last(file.Body())), strings.Split(at, ".")
	for _, name := range names[:len(names)-1] {
		i := slices.IndexFunc(body.Blocks(), func(b *hclwrite.Block) bool { return b.Type() == name })
		if i < 0 {
			return "", false
		}
		body = body.Blocks()[i].Body()
	}
	body.SetAttributeRaw(names[len(names)-1], hclwrite.Tokens{{Bytes: []byte(value)}})
	return string(file.Bytes()), true
}

func fieldAt(body *schema.Body, at string) *schema.Field {
	name, rest, nested := strings.Cut(at, ".")
	all := slices.Concat(body.Fields(), body.Blocks())
	f := all[slices.IndexFunc(all, func(f *schema.Field) bool { return f.Name == name })]
	if nested {
		return fieldAt(f.Body, rest)
	}
	return f
}

// proveArguments applies a row, and then edits each unproved argument of its module. An argument is proved once a plan
// changes or refuses something because of such an edit.
func (c clusterInUse) proveArguments(t *testing.T, row string, all map[string]hints, unproved map[string]bool) {
	c.declareEdit(row, "")
	c.expect(0, "apply", "site", "--auto-approve", "-i", c.dir)
	plan := []string{"plan", "site", "--detailed-exitcode", "-i", c.dir}
	if code, _ := c.run(plan...); code != 0 { // an action, such as a restart
		return
	}
	site, err := os.ReadFile(filepath.Join(c.dir, "site.hcl"))
	require.NoError(t, err)
	name := modulesOf([]string{row})[0]
	m, _ := builtIn.Get(name)
	for _, at := range argumentPaths(m.Args()) {
		for _, value := range otherValues(all, name, at, fieldAt(m.Args(), at)) {
			if edited, ok := withArgument(t, site, at, value); ok && unproved[name+"."+at] {
				c.write("site.hcl", edited)
				if code, _ := c.run(plan...); code == engine.ExitChanges || code == engine.ExitRefused {
					delete(unproved, name+"."+at)
				}
			}
		}
	}
}

// A new argument needs no entry anywhere, if a plan notices its edit in one of the harmless rows of the table of edits.
func TestScenarioNoArgumentIsIgnoredAfterCreation(t *testing.T) {
	t.Parallel()
	all, unproved := readHints(t), unprovedArguments(t)
	isOpen := func(name string) bool {
		return slices.ContainsFunc(slices.Collect(maps.Keys(unproved)), func(argument string) bool { return strings.HasPrefix(argument, name+".") })
	}
	tables := maps.Clone(editTables)
	tables[""] = editTable{cluster: newClusterForForms, harmless: readForms(t)}
	for _, name := range slices.Sorted(maps.Keys(tables)) {
		rows := tables[name].harmless
		if !slices.ContainsFunc(modulesOf(rows), isOpen) {
			continue
		}
		synctest.Test(t, func(t *testing.T) {
			c := tables[name].cluster(t)
			c.addSecrets()
			for ; slices.ContainsFunc(modulesOf(rows), isOpen); rows = rows[1:] {
				c.proveArguments(t, rows[0], all, unproved)
			}
		})
	}
	assert.Empty(t, slices.Sorted(maps.Keys(unproved)), "no plan notices an edit of these arguments: see %s", argumentsFile)
}

func newClusterForForms(t *testing.T) clusterInUse {
	s := newSiteFor(t, []string{"shared storage", "ZFS", "spare NIC", "containers"})
	t.Cleanup(s.close)
	return clusterInUse{s}
}

// readForms returns further rows, with the types and blocks that the table of edits lacks.
func readForms(t *testing.T) (rows []string) {
	text, err := os.ReadFile("testdata/argument_forms.txt")
	require.NoError(t, err)
	for line := range strings.Lines(string(text)) {
		if line = strings.TrimSpace(line); line != "" && !strings.HasPrefix(line, "#") {
			rows = append(rows, line)
		}
	}
	return rows
}

func (s *site) addSecrets() {
	s.inventory += "secret \"one\" { env = \"ONE\" }\nsecret \"two\" { env = \"TWO\" }\n"
	s.env = append(s.env, "ONE=first-s3cret", "TWO=second-s3cret")
}
