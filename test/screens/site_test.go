package screens_test

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/cli"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/labsite"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/modules"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/pxrun/pxrun/test/internal/judged"
	"github.com/stretchr/testify/require"
)

const threeNodes = `cluster "prod" {
  node "pve1" { address = "192.0.2.11" }
  node "pve2" { address = "192.0.2.12" }
  node "pve3" { address = "192.0.2.13" }
}
`

// shownHome replaces the temporary home folder. Both have the same length, so lines always wrap at the same word.
const shownHome = "/home/operator"

var builtIn = module.NewRegistry(modules.All()...)

func TestMain(m *testing.M) {
	time.Local = time.UTC
	labkit.HidePrograms()
	m.Run()
}

// site is a folder with site.hcl, and the lab that plays its hosts.
type site struct {
	t          *testing.T
	home       string
	testdata   string
	lab        *lab.Lab
	controller labkit.Controller
	inbox      inbox
}

// onLab runs a test in the folder of a site. Its clusters are formed, and have guests and pending updates.
func onLab(t *testing.T, hcl string, test func(*site)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		testdata, err := filepath.Abs("testdata")
		require.NoError(t, err)
		s := &site{t: t, testdata: testdata, home: ("/tmp/" + rand.Text())[:len(shownHome)]}
		require.NoError(t, os.Mkdir(s.home, 0o700))
		defer os.RemoveAll(s.home)
		s.write("site.hcl", hcl)
		t.Chdir(filepath.Join(s.home, "site"))

		doc, problems := runbooks.Load(t.Context(), []string{"."}, runbooks.Options{Modules: builtIn})
		require.False(t, problems.HasErrors(), "%v", problems)
		s.lab, err = labsite.Sample(t.Context(), doc, labsite.Options{Release: labsite.DefaultRelease, Seed: 1, InMemory: true, Master: "pve3"})
		require.NoError(t, err)
		defer s.close()
		s.controller.LabOf = func(string) *lab.Lab { return s.lab }
		s.write("../.ssh/id_ed25519", string(s.lab.ClientKey()))
		labkit.WriteKnownHosts(t, s.lab, filepath.Join(s.home, ".ssh", "known_hosts"), s.lab.Spec().Hosts)
		test(s)
	})
}

func (s *site) close() {
	s.controller.Cut("")
	s.lab.Close()
	s.controller.Processes.Wait()
}

// write creates a file, relative to the site's folder.
func (s *site) write(name, text string) {
	file := filepath.Join(s.home, "site", name)
	require.NoError(s.t, os.MkdirAll(filepath.Dir(file), 0o700))
	require.NoError(s.t, os.WriteFile(file, []byte(text), 0o600))
}

// runIDs lists the runs, oldest first.
func (s *site) runIDs() []string {
	folders, err := filepath.Glob(filepath.Join(s.home, ".local", "state", "pxrun", "runs", "[0-9]*"))
	require.NoError(s.t, err)
	return lists.Map(folders, filepath.Base)
}

// run runs a command line that must end with an exit status. Spaces separate its words.
func (s *site) run(status int, line string) screen {
	s.t.Helper()
	return s.runOn(&terminal{}, status, line)
}

// runOn is run on a terminal that the test can read while the command runs.
func (s *site) runOn(out *terminal, status int, line string) screen {
	s.t.Helper()
	defer labkit.Limit(s.t)()
	got := judged.Main(s.t, strings.Fields(line), s.streams(out), s.lab)
	require.Equal(s.t, status, got, "pxrun %s\n%s", line, out)
	return screen{s, out.String()}
}

func (s *site) streams(out *terminal) cli.Streams {
	return cli.Streams{
		Modules: builtIn, In: strings.NewReader(""), Out: out, Err: out, OutTerminal: true, ErrTerminal: true,
		Width: func() int { return columns }, Height: func() int { return lines },
		Environ: []string{"LC_ALL=C.UTF-8", "TERM=xterm", "NO_COLOR=1", "USER=admin", "NOTIFY_URL=to://ops"}, Home: s.home, Hostname: "desk",
		Now: time.Now, Dial: s.controller.Dial, Signals: s.controller.Listen, Send: s.inbox.receive,
	}
}
