package kinds_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/examples"
	"github.com/pxrun/pxrun/internal/app/labsite"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/require"
)

// newExample is an example as init writes it, and the fresh machines that --lab gives it.
func newExample(t *testing.T, name string) (*site, *runbooks.Document) {
	t.Helper()
	s := &site{t: t, dir: t.TempDir(), home: t.TempDir()}
	example, _ := examples.Find(name)
	require.NoError(t, os.CopyFS(s.dir, example.Files))
	return s, s.install(labsite.DefaultRelease)
}

func (s *site) load() *runbooks.Document {
	doc, problems := runbooks.Load(s.t.Context(), []string{s.dir}, runbooks.Options{Modules: builtIn, ResolveSecrets: len(s.env) == 0})
	require.Empty(s.t, problems)
	return doc
}

// install makes the fresh machines of the site's files.
func (s *site) install(release string) *runbooks.Document {
	t, doc := s.t, s.load()
	spec := labsite.FreshSpec(doc, labsite.Options{Release: release, Seed: 1})
	spec.Common = &common
	var err error
	s.lab, err = lab.New(spec)
	require.NoError(t, err)
	s.trust(spec.Hosts...)
	require.NoError(t, os.WriteFile(filepath.Join(s.home, ".ssh", "id_ed25519"), s.lab.ClientKey(), 0o600))
	return doc
}

func TestScenarioAnExampleLivesFromFreshNodesToItsFirstUpgrade(t *testing.T) {
	for name, upgrade := range map[string]time.Time{ // the first firing after the start of simulated time
		"whole-site": time.Date(2000, 1, 1, 2, 0, 0, 0, time.UTC),
		"home-lab":   time.Date(2000, 1, 2, 3, 0, 0, 0, time.UTC),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				<-time.After(time.Until(upgrade.Add(-25 * time.Minute))) // costs nothing while there is no lab
				s, doc := newExample(t, name)
				defer s.close()
				pxrun := func(line string) string { return s.expect(0, append(strings.Fields(line), "-i", s.dir)...) }

				out := pxrun("apply site --auto-approve")
				require.NotRegexp(t, "planned later|cannot be planned yet", out)
				require.NotRegexp(t, `(?m)^. (command|script|lua) `, out)
				require.Contains(t, pxrun("apply site --auto-approve"), "No changes.")
				s.importsToNoChanges(doc.Site.Hosts[0].Address)

				require.NoError(t, s.lab.AddUpdates(doc.Site.Clusters[0].Nodes, "release"))
				pxrun("schedule tick --wait")
				require.True(t, time.Now().Before(upgrade))
				<-time.After(time.Until(upgrade))
				require.Contains(t, pxrun("schedule tick --wait"), "Done.")
				out = pxrun("status")
				require.Regexp(t, "No problems found|Healthy now", out)
				require.NotContains(t, out, labsite.DefaultRelease)
				require.Contains(t, pxrun("drift"), "No drift.")

				require.Empty(t, s.sent.String())
				s.shellOn(doc.Site.Hosts[0].Name, "pvesh set /cluster/backup/nightly --schedule 12:00")
				out = s.expect(engine.ExitChanges, "drift", "--undeclared", "-i", s.dir)
				require.Equal(t, 1, strings.Count(out, "backup_job/nightly"), "a part of the site is compared once\n%s", out)
				require.NotContains(t, out, "not compared")
				require.Contains(t, pxrun("schedule run drift"), ": 1 difference.")
				require.Contains(t, s.sent.String(), "nightly")

				s.addNode(furtherNodes[name].block, true)
				s.installNewHosts()
				pxrun("apply site --auto-approve")
				require.Contains(t, pxrun("drift"), "No drift.")
				nodes := s.load().Site.Clusters[0].Nodes
				require.Len(t, get[[]entry](s, nodes[0], "/cluster/config/nodes"), len(nodes))
				require.Equal(t, s.shellOn(nodes[1], nodeReads["storages"]), s.shellOn(nodes[0], nodeReads["storages"]))
			})
		})
	}
}

func (s *site) importsToNoChanges(address string) {
	s.t.Helper()
	file := filepath.Join(s.home, "imported.hcl")
	for _, flags := range [][]string{nil, {"--guests"}, {"--guests", "--free-text"}} {
		s.expect(0, append([]string{"import", "root@" + address, "--force", "-o", file}, flags...)...)
		text, err := os.ReadFile(file)
		require.NoError(s.t, err)
		require.NotContains(s.t, string(text), "# Left out")
		s.expect(0, "plan", "site", "--detailed-exitcode", "-i", file)
	}
}
