package kindstest_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/modules"
	"github.com/rogpeppe/go-internal/txtar"
	"github.com/stretchr/testify/require"
)

func TestEveryKindHasACase(t *testing.T) {
	for _, m := range modules.All() {
		if _, lists := m.(object.Source); lists {
			require.FileExists(t, filepath.Join("testdata", m.Spec().Name+".txtar"))
		}
	}
}

func TestKinds(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txtar")
	require.NoError(t, err)
	for _, file := range files {
		archive, err := txtar.ParseFile(file)
		require.NoError(t, err)
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txtar"), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				s := story{site: newSite(t, 0)}
				defer s.close()
				for _, section := range archive.Files {
					t.Log("section", section.Name)
					s.section(section.Name, string(section.Data))
				}
				s.noSecretIsStored()
			})
		})
	}
}

// story is a case while it is carried out.
type story struct {
	*site
	base, lock string
	last       string // the tasks of the last step that was applied
}

func (s *story) section(name, text string) {
	switch file, isFile := strings.CutPrefix(name, "files/"); {
	case isFile:
		s.write(file, text)
	case name == "site.hcl":
		s.inventory += text
	case name == "base.hcl":
		s.base = text
	case name == "env":
		s.env = append(s.env, strings.Split(strings.TrimSpace(text), "\n")...)
	case name == "lock":
		s.lock = strings.TrimSpace(text)
	case name == "foreign.sh":
		s.foreign(text)
	case strings.HasSuffix(name, ".sh"):
		s.shell(text)
	default:
		require.Equal(s.t, ".hcl", filepath.Ext(name))
		s.step(text)
	}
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
		s.imported(text)
		return
	}
	s.holdLock()
	code, out = s.run("apply", saved, "-vv", "-i", s.dir)
	if s.expected(text, "fails", out) {
		require.NotZero(s.t, code, out)
		return
	}
	require.Zero(s.t, code, out)
	s.last = s.base + text
	s.expect(0, "plan", "site", "--detailed-exitcode", "-i", s.dir)
	s.imported(text)
}

func (s *story) holdLock() {
	if s.lock == "" {
		return
	}
	id, err := s.lab.AddFault(lab.Fault{Kind: "cfs-lock", Target: "pve2", Value: s.lock})
	require.NoError(s.t, err)
	s.lock = ""
	s.pipes.Go(func() {
		<-time.After(30 * time.Second)
		if err := s.lab.ClearFault(id); err != nil {
			s.t.Error(err)
		}
	})
}

// imported imports the cluster. Nothing may be left out because its plan is not empty.
func (s *story) imported(step string) {
	file := filepath.Join(s.home, "imported.hcl")
	s.expect(0, "import", "root@192.0.2.11", "--identity", s.key(), "--guests", "--force", "-o", file)
	text, err := os.ReadFile(file)
	require.NoError(s.t, err)
	require.NotContains(s.t, string(text), "# Left out")
	s.expected(step, "import", string(text))
	s.expect(0, "plan", "site", "--detailed-exitcode", "-i", file)
	s.expect(0, "drift", "--undeclared", "-i", file)
}

func (s *story) foreign(script string) {
	s.declare(s.last)
	saved := filepath.Join(s.home, "saved.plan")
	s.expect(0, "plan", "site", "--detailed-exitcode", "-i", s.dir, "-o", saved)
	s.shell(script)
	code, out := s.run("apply", saved, "-i", s.dir)
	require.NotZero(s.t, code, out)
	s.expect(engine.ExitChanges, "plan", "site", "--detailed-exitcode", "-i", s.dir)
	require.NotContains(s.t, s.expect(engine.ExitChanges, "drift", "-i", s.dir), "refused", "what apply repairs can be compared")
	s.expect(0, "apply", "site", "--auto-approve", "-i", s.dir)
	s.expect(0, "plan", "site", "--detailed-exitcode", "-i", s.dir)
}
