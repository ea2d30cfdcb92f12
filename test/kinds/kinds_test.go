package kinds_test

import (
	"bytes"
	"cmp"
	"context"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/signal"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/modules"
	"github.com/rogpeppe/go-internal/txtar"
	"github.com/sourcegraph/conc"
	"github.com/stretchr/testify/require"
)

func TestEveryKindHasACase(t *testing.T) {
	for _, m := range modules.All() {
		if _, lists := m.(object.Source); lists {
			require.FileExists(t, filepath.Join("testdata", m.Spec().Name+".txtar"))
		}
	}
}

var realNodeLogin = flag.String("node", "", "run TestKinds on the disposable cluster of this node: root@ADDRESS")

func TestKinds(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txtar")
	require.NoError(t, err)
	var cluster *realCluster
	interrupted := t.Context()
	if *realNodeLogin != "" {
		var stop func()
		interrupted, stop = signal.NotifyContext(interrupted, os.Interrupt, syscall.SIGTERM)
		defer stop()
		cluster = openCluster(t, *realNodeLogin)
	}
	for _, file := range files {
		archive, err := txtar.ParseFile(file)
		require.NoError(t, err)
		require.NoError(t, interrupted.Err())
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txtar"), func(t *testing.T) {
			if cluster != nil {
				tell(interrupted, cluster.newSite(t, archive), archive)
				return
			}
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				s := newSiteFor(t, needsOf(archive))
				defer s.close()
				tell(t.Context(), s, archive)
			})
		})
	}
}

func sectionOf(archive *txtar.Archive, name string) string {
	for _, section := range archive.Files {
		if section.Name == name {
			return string(section.Data)
		}
	}
	return ""
}

// needsOf lists the needs that a script names, and then those that it implies.
func needsOf(archive *txtar.Archive) (wanted []string) {
	for line := range strings.Lines(sectionOf(archive, "needs")) {
		if line = strings.TrimSpace(line); line != "" {
			wanted = append(wanted, line)
		}
	}
	for _, word := range slices.Sorted(maps.Keys(implied)) {
		if bytes.Contains(txtar.Format(archive), []byte(word)) && !slices.Contains(wanted, implied[word]) {
			wanted = append(wanted, implied[word])
		}
	}
	return wanted
}

// tell carries a script out.
func tell(ctx context.Context, site *site, archive *txtar.Archive) {
	s, at := story{site: site, fewImports: site.real != nil}, ""
	defer func() {
		if s.t.Failed() {
			s.t.Log("in section", at)
		}
	}()
	if bytes.Contains(txtar.Format(archive), []byte("system.raw")) {
		s.write("system.raw", systemDisk())
	}
	for _, section := range archive.Files {
		at = section.Name
		require.NoError(s.t, ctx.Err())
		s.section(section.Name, s.named(string(section.Data)))
	}
	s.noSecretIsStored()
}

// story is a case while it is carried out.
type story struct {
	*site
	base, lock string
	last       string // the tasks of the last step that was applied
	fewImports bool   // only in steps that expect something of the import
}

func (s *story) section(name, text string) {
	node := cmp.Or(strings.TrimSuffix(strings.TrimSuffix(name, path.Base(name)), "/"), "pve1")
	switch file, isFile := strings.CutPrefix(name, "files/"); {
	case isFile:
		s.write(file, text)
	case name == "needs", name == "keep", name == "cleanup.sh":
	case name == "node.hcl":
		s.describeNodes(text)
	case name == "site.hcl":
		s.inventory += text
	case name == "base.hcl":
		s.base = text
	case name == "env":
		s.env = append(s.env, strings.Split(strings.TrimSpace(text), "\n")...)
	case name == "lock":
		s.lock = strings.TrimSpace(text)
	case path.Base(name) == "foreign.sh":
		s.foreign(node, text)
	case strings.HasSuffix(name, ".sh"):
		s.shellOn(node, text)
	default:
		require.Equal(s.t, ".hcl", filepath.Ext(name))
		s.step(text)
	}
}

var nodeBlock = regexp.MustCompile(`(?s)(node "\S+") \{\s+address = "(\S+)"(?: |\n.*?\n  )\}`)

// describeNodes makes a text the rest of each node's block.
func (s *story) describeNodes(text string) {
	number := 0
	s.inventory = nodeBlock.ReplaceAllStringFunc(s.inventory, func(block string) string {
		number++
		m := nodeBlock.FindStringSubmatch(block)
		own := strings.NewReplacer("ADDRESS", m[2], "NUMBER", strconv.Itoa(number)).Replace(text)
		return fmt.Sprintf("%s {\naddress = %q\n%s  }", m[1], m[2], own)
	})
}

// expected checks a text against the expectations of one word, and reports whether there are any.
func (s *story) expected(step, word, text string) (found bool) {
	s.t.Helper()
	for line := range strings.Lines(step) {
		if pattern, ok := strings.CutPrefix(strings.TrimSpace(line), "# "+word+": "); ok {
			require.Regexp(s.t, "(?m)"+pattern, text)
			found = true
		}
	}
	return found
}

func (s *story) step(text string) {
	s.declare(s.base + text)
	saved := filepath.Join(s.home, "saved.plan")
	code, out := s.run("plan", "site", "-v", "--detailed-exitcode", "-i", s.dir, "-o", saved)
	switch {
	case s.expected(text, "refused", out):
		require.Contains(s.t, []int{engine.ExitRefused, engine.ExitInvalid}, code, out)
		return
	case s.expected(text, "plan", out):
		require.Equal(s.t, engine.ExitChanges, code, out)
	default:
		require.Zero(s.t, code, out)
		s.reported(text)
		s.found(text)
		s.imported(text)
		return
	}
	released := s.holdLock()
	code, out = s.run("apply", saved, "-vv", "-i", s.dir)
	released()
	if s.expected(text, "fails", out) {
		require.NotZero(s.t, code, out)
		s.reported(text)
		return
	}
	require.Zero(s.t, code, out)
	s.last = s.base + text
	s.reported(text)
	s.expect(0, "plan", "site", "--detailed-exitcode", "-i", s.dir)
	s.found(text)
	s.imported(text)
}

// reported checks what the API says against a step's expectations.
func (s *story) reported(step string) {
	s.t.Helper()
	answers := map[string]string{}
	for _, m := range regexp.MustCompile(`(?m)^\s*# api(-lacks)?: (\S+) (.+)$`).FindAllStringSubmatch(step, -1) {
		lacks, path, pattern := m[1] != "", m[2], m[3]
		if answers[path] == "" {
			node := "pve1"
			if strings.HasPrefix(path, s.named("/nodes/pve2/")) {
				node = "pve2"
			}
			answers[path] = s.shellOn(node, "pvesh get "+shellescape.Quote(path)+" --output-format json")
		}
		if lacks {
			require.NotRegexp(s.t, pattern, answers[path], path)
		} else {
			require.Regexp(s.t, pattern, answers[path], path)
		}
	}
}

// holdLock takes the lock that a section has named for half a minute. Its result waits for the end of that.
func (s *story) holdLock() (released func()) {
	if s.lock == "" {
		return func() {}
	}
	dir := shellescape.Quote("/etc/pve/priv/lock/" + s.lock)
	s.lock = ""
	s.shell("mkdir " + dir)
	var holder conc.WaitGroup
	holder.Go(func() {
		<-time.After(30 * time.Second)
		s.shell("rmdir " + dir)
	})
	return holder.Wait
}

// imported imports the cluster. Nothing may be left out because its plan is not empty.
func (s *story) imported(step string) {
	file := filepath.Join(s.home, "imported.hcl")
	args := []string{"import", s.named("root@192.0.2.11"), "--guests", "--free-text", "--force", "-o", file}
	if s.real == nil {
		args = append(args, "--identity", s.key())
	}
	if s.fewImports && !strings.Contains(step, "# import: ") {
		return
	}
	s.expect(0, args...)
	text, err := os.ReadFile(file)
	require.NoError(s.t, err)
	require.NotContains(s.t, string(text), "# Left out")
	s.expected(step, "import", string(text))
	s.expect(0, "plan", "site", "--detailed-exitcode", "-i", file)
	require.Regexp(s.t, onlyFindings, s.drift("--undeclared", "-i", file))
}

func (s *story) foreign(node, script string) {
	s.declare(s.last)
	saved := filepath.Join(s.home, "saved.plan")
	s.expect(0, "plan", "site", "--detailed-exitcode", "-i", s.dir, "-o", saved)
	s.shellOn(node, script)
	code, out := s.run("apply", saved, "-i", s.dir)
	require.NotZero(s.t, code, out)
	s.expect(engine.ExitChanges, "plan", "site", "--detailed-exitcode", "-i", s.dir)
	require.NotContains(s.t, s.expect(engine.ExitChanges, "drift", "-i", s.dir), "refused", "what apply repairs can be compared")
	s.expect(0, "apply", "site", "--auto-approve", "-i", s.dir)
	s.reported(s.last)
	s.expect(0, "plan", "site", "--detailed-exitcode", "-i", s.dir)
}
