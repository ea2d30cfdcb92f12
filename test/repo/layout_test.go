package repo

import (
	"bytes"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"unicode/utf8"

	"github.com/pxrun/pxrun/internal/base/docwidth"
	"github.com/stretchr/testify/require"
)

const self = "github.com/pxrun/pxrun"

// TestMain runs the tests in the top folder.
func TestMain(m *testing.M) {
	if err := os.Chdir("../.."); err != nil {
		panic(err)
	}
	m.Run()
}

// imported is one package, with its imports on all systems and without those of its tests.
type imported struct {
	ImportPath string
	Imports    []string
}

func packages(t *testing.T) []imported {
	t.Helper()
	imports := map[string][]string{}
	texts(t, func(name, text string) {
		inModule := !strings.HasPrefix(name, "bench/") && !strings.Contains(name, "/testdata/")
		if !inModule || path.Ext(name) != ".go" {
			return
		}
		var used []string
		if !strings.HasSuffix(name, "_test.go") {
			file, err := parser.ParseFile(token.NewFileSet(), name, text, parser.ImportsOnly)
			require.NoError(t, err)
			for _, spec := range file.Imports {
				used = append(used, strings.Trim(spec.Path.Value, `"`))
			}
		}
		importPath := path.Join(self, path.Dir(name))
		imports[importPath] = append(imports[importPath], used...)
	})
	require.Contains(t, imports[self], self+"/cli")
	var all []imported
	for importPath, used := range imports {
		slices.Sort(used)
		all = append(all, imported{importPath, slices.Compact(used)})
	}
	return all
}

// Names that several rules use. Some stand for several packages.
const (
	above      = "internal/app/… runbooks modules/… cli"
	ssh        = "internal/remote/sshx"
	hcl        = "github.com/hashicorp/hcl/v2/…"
	controller = "internal/app/controller"
)

// rules say which packages of pxrun, and which families of libraries, a part must not use. A name ends in /… when it
// stands for everything below it too.
var rules = []struct {
	part string
	not  []string
	why  string
}{
	// The sides of the engine.
	{"internal/…", []string{"cli"}, "nothing imports cli"},
	{"internal/base/…", []string{"engine/…", "inventory", "lua/…", "internal/…", above}, "the base has no subject"},
	{"internal/remote/…", []string{"engine", "engine/event", "internal/pve/…", "internal/plan/…", above}, "it knows hosts, not tasks"},
	{"internal/plan/…", []string{"engine", "engine/event", "internal/pve/…", ssh, above}, "the engine and modules share it"},
	{"internal/pve/…", []string{ssh, above}, "what Proxmox is does not depend on who asks"},
	{"internal/app/…", []string{ssh, "github.com/spf13/…"}, "only cli knows flags, and how hosts are reached"},

	// The packages outside internal.
	{"engine/…", []string{"internal/pve/…", ssh, "golang.org/x/crypto/ssh", above, "github.com/spf13/…", hcl}, "the engine knows no HCL, SSH, terminal or Proxmox"},
	{"engine/module", []string{"engine", "engine/event"}, "the contract of modules knows no engine"},
	{"engine/event", []string{"engine"}, "events know nobody who makes or reads them"},
	{"modules/…", []string{"engine", "engine/event", ssh, "golang.org/x/crypto/ssh", above, hcl}, "a module knows only its contract and Proxmox"},
	{"inventory", []string{"engine/…", "internal/pve/…", ssh, above, hcl}, "the inventory is plain data"},
	{"runbooks", []string{"cli", "modules/…", "internal/pve/…", ssh, "internal/app/report", "internal/app/journal"}, "the language connects to nothing and knows no module"},
	{"lua/…", []string{"engine", "engine/module", "inventory", "internal/pve/…", ssh, above}, "a script's host is an interface"},
	{"cli", []string{"internal/remote/detach", "internal/pve/lease"}, "runs go through the controller"},
	{"lab/…", []string{"engine/…", "inventory", "internal/…", above}, "a simulator that shares pxrun's code shares its mistakes"},

	// Single packages.
	{"internal/remote/transport/…", []string{"engine/…", "internal/remote/sshx"}, "the transport is a contract"},
	{"internal/pve/object", []string{"engine/…", "internal/pve/api", "net/http"}, "objects are values, and make no calls"},
	{"internal/pve/api", []string{"engine/…", "internal/pve/object"}, "a call knows no tasks and no kinds"},
	{"modules/internal/reconcile", []string{"internal/pve/ha", "internal/pve/ceph", "internal/pve/storage"}, "the layer knows no kind"},
	{"internal/app/newsite/siteimport", []string{"modules/…"}, "an import is given its modules"},
	{"internal/app/drift", []string{"os", "modules/…", "runbooks", controller, "internal/pve/api"}, "drift is a pure function of plans and listings"},
	{"internal/app/report", []string{"runbooks", "modules/…", "internal/app/journal"}, "reports read events"},
	{"internal/app/journal", []string{"runbooks", "modules/…", "internal/pve/…"}, "the journal reads events"},
	{controller, []string{"internal/app/report", "golang.org/x/term"}, "the controller knows no terminal"},
	{"internal/app/schedule", []string{"os", "engine", "runbooks", controller, "internal/remote/…"}, "what is due is a pure function"},
	{"internal/app/scheduler", []string{"internal/app/report"}, "schedules run through the controller"},
	{"internal/app/labsite", []string{"lua/…", "internal/app/report"}, "labs are built from plain values, for any caller"},
	{"internal/app/lsp", []string{"internal/app/report", "internal/remote/…"}, "the language server connects to nothing"},
	{"engine/internal/…", []string{"engine", "engine/event"}, "the engine's own parts lie below it"},
	{"cli/internal/…", []string{"cli", ssh, "github.com/spf13/…"}, "only cli itself knows flags, and how hosts are reached"},
	{"cli/internal/lineedit", []string{"internal/…", "engine/…", "lua/…", "runbooks"}, "the line editor knows only its terminal"},
	{"cli/internal/output", []string{controller, "internal/app/journal", "runbooks"}, "output knows reports and writers, not what a command does"},
}

func matches(pattern, path string) bool {
	if base, below := strings.CutSuffix(pattern, "/…"); below {
		return path == base || strings.HasPrefix(path, base+"/")
	}
	return path == pattern
}

func TestPackagesImportOnlyWhatTheyMay(t *testing.T) {
	for _, p := range packages(t) {
		part := strings.TrimPrefix(p.ImportPath, self+"/")
		for _, rule := range rules {
			if !matches(rule.part, part) {
				continue
			}
			for _, used := range p.Imports {
				name := strings.TrimPrefix(used, self+"/")
				for _, forbidden := range strings.Fields(strings.Join(rule.not, " ")) {
					if matches(forbidden, name) && !matches(rule.part, name) {
						t.Errorf("%s imports %s: %s", part, name, rule.why)
					}
				}
			}
		}
	}
}

func TestEachFolderOfInternalHasASide(t *testing.T) {
	folders, err := fs.Glob(os.DirFS("internal"), "*")
	require.NoError(t, err)
	require.Equal(t, []string{"app", "base", "plan", "pve", "remote", "testkit"}, folders)
}

// testPackage is what tests of modules share to act on a lab.
const testPackage = "internal/testkit/labkit"

// simulating are the packages that may know of the lab.
var simulating = []string{"cli", "internal/app/labsite", "internal/app/testbench", "internal/testkit/admin", "test/internal/judged", testPackage}

func TestOnlyCommandsAndTestsUseTheLab(t *testing.T) {
	for _, p := range packages(t) {
		part := strings.TrimPrefix(p.ImportPath, self+"/")
		if matches("lab/…", part) || slices.Contains(simulating, part) {
			continue
		}
		for _, used := range p.Imports {
			name := strings.TrimPrefix(used, self+"/")
			if matches("lab/…", name) || slices.Contains(simulating, name) && name != "cli" {
				t.Errorf("%s imports %s: pxrun must not know that a cluster is simulated", part, name)
			}
		}
	}
}

func TestStoriesRunUnderTheJudgeOfPlans(t *testing.T) {
	exempt := map[string]string{
		"test/failures/status_test.go": "status applies no plan",
		"test/screens/status_test.go":  "status applies no plan",
		"test/kinds/growth_test.go":    "a benchmark of processor time",
		"test/updates/speed_test.go":   "it only reads, in a process without the lab",
		"cli/faraway_test.go":          "it cannot import package judged, and calls admin.Watch itself",
		"cli/script_test.go":           "the lab is another process",
	}
	call := regexp.MustCompile(`\bcli\.Main\(`)
	var callers []string
	texts(t, func(path, text string) {
		if strings.HasSuffix(path, "_test.go") && call.MatchString(text) {
			callers = append(callers, path)
		}
	})
	require.ElementsMatch(t, slices.Collect(maps.Keys(exempt)), callers, "use judged.Main, or add the reason for an exemption")
}

// texts calls f for every text file of the repository.
func texts(t *testing.T, f func(path, text string)) {
	t.Helper()
	files, err := readTextFiles()
	require.NoError(t, err)
	for _, file := range files {
		f(file.path, file.text)
	}
}

type textFile struct{ path, text string }

// readTextFiles reads the repository once for all tests.
var readTextFiles = sync.OnceValues(func() ([]textFile, error) {
	var files []textFile
	err := filepath.WalkDir(".", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && (d.Name() == ".git" || d.Name() == "dist"):
			return filepath.SkipDir
		case d.IsDir() || !d.Type().IsRegular() || path == ".git": // a file in a linked work tree
			return nil
		}
		content, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		if !bytes.ContainsRune(content[:min(len(content), 8000)], 0) {
			files = append(files, textFile{filepath.ToSlash(path), string(content)})
		}
		return nil
	})
	return files, err
})

// containsAny is a quick filter before a regular expression, which would take seconds for the whole repository.
func containsAny(text string, parts ...string) bool {
	return slices.ContainsFunc(parts, func(part string) bool { return strings.Contains(text, part) })
}

func TestFilesNameNoMachine(t *testing.T) {
	// Folders of somebody's computer. Paths of the hosts that pxrun manages, such as /root/.ssh, are fine.
	somewhere := regexp.MustCompile(`/home/[a-z]+/(src|work|go|code)|/Users/|(^|[\s"'=(])/(work|workspace|builds)/`)
	texts(t, func(path, text string) {
		if path == "test/repo/layout_test.go" {
			return
		}
		for i, line := range strings.Split(text, "\n") {
			if !containsAny(line, "/home/", "/Users/", "/work", "/builds/") {
				continue
			}
			if found := somewhere.FindString(line); found != "" {
				t.Errorf("%s:%d: %s is a path of one machine", path, i+1, found)
			}
		}
	})
}

func TestNothingIsLeftForLater(t *testing.T) {
	markers := []string{"TODO", "FIXME", "XXX", "HACK"}
	later := regexp.MustCompile(`\b(` + strings.Join(markers, "|") + `)\b`)
	texts(t, func(path, text string) {
		if path == "test/repo/layout_test.go" || !strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, ".md") && !strings.HasSuffix(path, ".hcl") {
			return
		}
		if !containsAny(text, markers...) {
			return
		}
		for i, line := range strings.Split(text, "\n") {
			if found := later.FindString(line); found != "" {
				t.Errorf("%s:%d: %s", path, i+1, found)
			}
		}
	})
}

func TestLinksOfDocumentsLeadSomewhere(t *testing.T) {
	link := regexp.MustCompile(`\]\(([^)#]+)(#[^)]*)?\)`)
	texts(t, func(path, text string) {
		if !strings.HasSuffix(path, ".md") {
			return
		}
		for _, m := range link.FindAllStringSubmatch(text, -1) {
			if strings.Contains(m[1], "://") || strings.Contains(m[1], " ") {
				continue
			}
			if _, err := os.Stat(filepath.Join(filepath.Dir(path), m[1])); err != nil {
				t.Errorf("%s links to %s, which is not there", path, m[1])
			}
		}
	})
}

// A section sign cites docs/internals, unless its line names an RFC.
func TestCitationsOfTheReferenceLeadSomewhere(t *testing.T) {
	citation := regexp.MustCompile(`§ ?(\d+(?:\.\d+)*)`)
	sections, cited := map[string]bool{}, map[string][]string{}
	texts(t, func(path, text string) {
		for line := range strings.Lines(text) {
			if !strings.Contains(line, "§") || strings.Contains(line, "RFC") {
				continue
			}
			for _, m := range citation.FindAllStringSubmatch(line, -1) {
				if !strings.HasPrefix(path, "docs/internals/") || !strings.HasPrefix(line, "#") {
					cited[m[1]] = append(cited[m[1]], path)
					continue
				}
				require.False(t, sections[m[1]], "%s: section %s exists twice", path, m[1])
				sections[m[1]] = true
			}
		}
	})
	require.NotEmpty(t, cited)
	for number, paths := range cited {
		if !sections[number] {
			t.Errorf("docs/internals has no section %s, which is cited in %s", number, strings.Join(paths, ", "))
		}
	}
}

func TestOnlyTheControllerLoadsSitesAndStartsEngines(t *testing.T) {
	calls := regexp.MustCompile(`\b(engine\.New|runbooks\.Load)\(`)
	var callers []string
	require.NoError(t, filepath.WalkDir(".", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".go" || strings.Contains(path, "_test.go") || strings.HasPrefix(path, "internal/testkit/") {
			return err
		}
		text, err := fs.ReadFile(os.DirFS("."), path)
		if containsAny(string(text), "engine.New(", "runbooks.Load(") && calls.Match(text) {
			callers = append(callers, path)
		}
		return err
	}))
	require.Equal(t, []string{"internal/app/controller/load.go", "internal/app/controller/session.go"}, callers)
}

// A second parser of markers would not refuse a cut answer, and a shortened output may only go where it is shown,
// ignored, or checked for its gap.
func TestAnswersHaveOneReader(t *testing.T) {
	rules := map[*regexp.Regexp][]string{
		regexp.MustCompile(`@@.* (begin|rc)\b|" begin"`): {
			"internal/pve/frame/frame.go", "internal/pve/frame/pack.go", "internal/pve/frame/split.go",
			"internal/testkit/canned/reads.go", // it plays the node, and reads no answer
		},
		regexp.MustCompile(`frame\.Stored\(`): {"modules/upgrade/node_healthy_baseline.go"},
		regexp.MustCompile(`Abridge: +true|\.Abridge\b.* = `): {
			"cli/exec.go", "internal/testkit/conformance.go", "lua/remote.go", "modules/guest/move_disk_act.go",
			"modules/internal/moves/move.go", "modules/system/command.go", "modules/system/guards.go",
		},
	}
	texts(t, func(path, text string) {
		if filepath.Ext(path) != ".go" || strings.HasSuffix(path, "_test.go") || strings.HasPrefix(path, "lab/") {
			return
		}
		if !containsAny(text, "@@", `" begin"`, "frame.Stored(", "Abridge") { // each rule needs one of these
			return
		}
		for rule, allowed := range rules {
			if found := rule.FindString(text); found != "" && !slices.Contains(allowed, path) {
				t.Errorf("%s has %s: see docs/adr/transport.md#adr-67", path, found)
			}
		}
	})
}

func TestTheManualHasShortLinesAndNamesNoTests(t *testing.T) {
	aboutTests := []string{formatsPage, "docs/internals/recipes.md", "docs/internals/testing.md"}
	testName := regexp.MustCompile(`\b(Test|Fuzz|Benchmark)[A-Z]\w+|\w_test\.go`)
	texts(t, func(path, text string) {
		if !strings.HasPrefix(path, "docs/") && path != "README.md" && path != "CHANGELOG.md" || filepath.Ext(path) != ".md" {
			return
		}
		for i, line := range strings.Split(text, "\n") {
			if width := utf8.RuneCountInString(line); width > docwidth.Limit {
				t.Errorf("%s:%d has %d columns", path, i+1, width)
			}
			if !containsAny(line, "Test", "Fuzz", "Benchmark", "_test.go") {
				continue
			}
			if found := testName.FindString(line); found != "" && !slices.Contains(aboutTests, path) {
				t.Errorf("%s:%d names a Go test: %s", path, i+1, found)
			}
		}
	})
}
