package kinds_test

import (
	"cmp"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// listKind is what a list says about the hosts.
type listKind int

const (
	// inOrder and inAnyOrder are complete lists.
	inOrder listKind = iota
	inAnyOrder
	// adding and removing lists leave alone what they do not name.
	adding
	removing
)

// listRow declares one list with four possible entries.
type listRow struct {
	list string
	kind listKind
	// task is in the form of terse, and LIST stands for the entries.
	task string
	// entry is one of them, in which VALUE stands for its value. PLACE is 1, 2, 3 and 2 again, so that the fourth entry is an
	// edit of the second. The default is the quoted value.
	entry string
	// values has four words. The default is listWords.
	values string
	// show is a script for pve1 that prints the values in effect, without help from pxrun.
	show string
	// first is a script that runs before the first edit, and leaving one that runs for each VALUE that an edit takes out.
	first, leaving string
	// after names another module whose rows must have finished.
	after string
}

const listWords = "alfa bravo carla delta"

// listEdits build on each other. The digits stand for a row's values.
var listEdits = []struct{ name, entries string }{
	{"declared", "0"},
	{"added at the end", "02"},
	{"added in the middle", "012"},
	{"changed in the middle", "032"},
	{"reordered", "302"},
	{"removed in the middle", "32"},
	{"removed at the end", "3"},
}

func (r listRow) allValues() []string { return strings.Fields(cmp.Or(r.values, listWords)) }

func (r listRow) pick(entries string) (values []string) {
	for _, digit := range entries {
		values = append(values, r.allValues()[digit-'0'])
	}
	return values
}

func (r listRow) placeOf(value string) string {
	return []string{"1", "2", "3", "2"}[slices.Index(r.allValues(), value)]
}

func (r listRow) declaration(values []string) string {
	separator := ", "
	if strings.HasSuffix(r.entry, "}") && !strings.Contains(r.task, "[LIST]") {
		separator = "; "
	}
	entries := lists.Map(values, func(value string) string {
		return strings.NewReplacer("VALUE", value, "PLACE", r.placeOf(value)).Replace(cmp.Or(r.entry, `"VALUE"`))
	})
	task := terse(strings.ReplaceAll(r.task, "LIST", strings.Join(entries, separator)))
	return strings.Replace(task, `"ta"`, `"`+strings.NewReplacer(".", "-", "_", "-").Replace(r.list)+`"`, 1)
}

// expected returns the values that are in effect after an edit.
func (r listRow) expected(before, declared []string) []string {
	switch r.kind {
	case removing:
		return lists.Without(before, declared...)
	case adding:
		untouched := lists.Filter(before, func(value string) bool {
			return !strings.Contains(r.entry, "PLACE") || !slices.Contains(lists.Map(declared, r.placeOf), r.placeOf(value))
		})
		return lists.AppendNew(untouched, declared...)
	default:
		return declared
	}
}

// valuesIn returns the row's values that are words of a text, in their order there.
func (r listRow) valuesIn(text string) []string {
	words := regexp.MustCompile(`\b(` + strings.Join(lists.Map(r.allValues(), regexp.QuoteMeta), "|") + `)\b`)
	return lists.AppendNew([]string{}, words.FindAllString(text, -1)...)
}

// roundsOf groups rows that can share a runbook, which saves most of the time. A round has one row of each module, so no
// edit is applied merely because another list of its object has changed.
func roundsOf(rows []listRow) (rounds [][]listRow) {
	taken := map[string]int{}
	for _, r := range rows {
		module, _, _ := strings.Cut(r.list, ".")
		module = cmp.Or(r.after, module)
		if taken[module] == len(rounds) {
			rounds = append(rounds, nil)
		}
		rounds[taken[module]] = append(rounds[taken[module]], r)
		taken[module]++
	}
	return rounds
}

func (s *site) declareLists(rows []listRow, entries string) {
	s.declare(strings.Join(lists.Map(rows, func(r listRow) string { return r.declaration(r.pick(entries)) }), ""))
}

// tryLists applies each edit to some lists, and reads its effect from the hosts.
func (s *site) tryLists(t *testing.T, rows []listRow) {
	inEffect := make([][]string, len(rows))
	for i, r := range rows {
		s.shell(r.first)
		inEffect[i] = r.valuesIn(s.shell(r.show + " || true"))
		assert.True(t, r.kind != removing || len(inEffect[i]) == 4, "%s can remove only %v", r.list, inEffect[i])
	}
	for _, edit := range listEdits {
		if edit.name == "reordered" {
			s.declareLists(lists.Filter(rows, func(r listRow) bool { return r.kind != inOrder }), edit.entries)
			code, out := s.run("plan", "site", "--detailed-exitcode", "-i", s.dir)
			assert.Zero(t, code, "a new order is planned as a change:\n%s", out)
		}
		for i, r := range rows {
			for _, value := range lists.Without(inEffect[i], r.pick(edit.entries)...) {
				s.shell(strings.ReplaceAll(r.leaving, "VALUE", value))
			}
		}
		s.declareLists(rows, edit.entries)
		code, out := s.run("apply", "site", "--auto-approve", "-i", s.dir)
		if !assert.Zero(t, code, "%s:\n%s", edit.name, out) {
			return
		}
		for i, r := range rows {
			shown := s.shell(r.show + " || true")
			want := r.expected(inEffect[i], r.pick(edit.entries))
			inEffect[i] = r.valuesIn(shown)
			if r.kind == inOrder {
				assert.Equal(t, want, inEffect[i], "%s, %s:\n%s", r.list, edit.name, shown)
			} else {
				assert.ElementsMatch(t, want, inEffect[i], "%s, %s:\n%s", r.list, edit.name, shown)
			}
		}
	}
	require.NoError(t, os.RemoveAll(s.state())) // each run reads the earlier ones
}

func TestScenarioEachEditOfAListTakesEffect(t *testing.T) {
	t.Parallel()
	for name, table := range listTables {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				s := table.newSite(t)
				for _, round := range roundsOf(table.rows) {
					s.tryLists(t, round)
				}
			})
		})
	}
}

// These modules compare a list with something that they do not change.
func TestScenarioEachEditOfAFixedListIsReported(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSiteWithFourOfEach(t, 1)
		for command, r := range fixedLists {
			s.shell(r.first)
			for entries, same := range map[string]bool{"012": true, "210": true, "0123": false, "032": false, "02": false} {
				s.declare(r.declaration(r.pick(entries)))
				code, out := s.run(append(strings.Fields(command), "-i", s.dir)...)
				want := []int{engine.ExitChanges, engine.ExitRefused}
				if same {
					want = []int{0}
				}
				assert.Contains(t, want, code, "%s: %v\n%s", r.list, r.pick(entries), out)
			}
		}
	})
}

var listType = regexp.MustCompile(`\b(list|hosts|nodes)\b`)

// listsOf returns the paths of a body's lists and repeated blocks, also within blocks, objects and maps.
func listsOf(prefix string, body *schema.Body) (paths []string) {
	for _, f := range slices.Concat(body.Fields(), body.Blocks()) {
		if f.Repeated || listType.MatchString(f.Type) {
			paths = append(paths, prefix+"."+f.Name)
		}
		if f.Body != nil {
			paths = append(paths, listsOf(prefix+"."+f.Name, f.Body)...)
		}
	}
	return paths
}

func TestEachListHasARowOrAnExemption(t *testing.T) {
	var declared []string
	for _, name := range builtIn.Names() {
		m, _ := builtIn.Get(name)
		declared = append(declared, listsOf(name, m.Args())...)
	}
	rows := slices.Collect(maps.Values(fixedLists))
	for _, table := range listTables {
		rows = append(rows, table.rows...)
	}
	tried := lists.Map(rows, func(r listRow) string { return r.list })
	require.Empty(t, lists.Without(tried, declared...), "rows without a list")

	untried := lists.Without(declared, tried...)
	missing := untried
	for _, name := range strings.Fields(strings.Join(slices.Collect(maps.Values(exemptLists)), " ")) {
		matches := lists.Filter(untried, func(path string) bool { return path == name || "*"+path[strings.Index(path, "."):] == name })
		assert.NotEmpty(t, matches, "the exemption %s is not needed", name)
		missing = lists.Without(missing, matches...)
	}
	assert.Empty(t, missing, "add a row to listTables, or the reason to exemptLists")
}
