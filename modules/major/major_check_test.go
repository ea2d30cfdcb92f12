package major

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/major"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

func nodesOf8(t *testing.T, count int) *labkit.Target {
	t.Helper()
	return labkit.New(t, count, func(s *lab.Spec) {
		for i := range s.Hosts {
			s.Hosts[i].PVE = "8.4"
		}
	})
}

// answering are arguments that decide the precautions and some more.
func answering(names ...string) string {
	return `decided = { "` + strings.Join(append(names, "console", "backups"), `" = "yes", "`) + `" = "yes" }`
}

// openDecisions are the names of the decisions among refusals, and the texts of the others.
func openDecisions(t *testing.T, err error) []string {
	t.Helper()
	var refusals module.Refusals
	require.ErrorAs(t, err, &refusals)
	var names []string
	for _, r := range refusals {
		if r.Decision == "" {
			r.Decision = r.Saw
		}
		names = append(names, r.Decision)
	}
	return names
}

func TestCheckRefusesUntilEverythingIsDecided(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tgt := nodesOf8(t, 1)
		tgt.Must("pve1", `d=/usr/share/perl5/PVE/Storage/Custom; mkdir -p $d; touch $d/TrueNASPlugin.pm; echo 'role:Deploy:VM.Audit,VM.Monitor:' >>/etc/pve/user.cfg`)
		_, err := tgt.Plan(majorCheck(), `decided = { console = " ", backups = "on tape", "plugin:trunas" = "4" }`)
		require.Equal(t, []string{"console", "plugin:truenas", "role:Deploy"}, openDecisions(t, err))
		require.Contains(t, strings.Join(tgt.Warnings(), "\n"), `"plugin:trunas" matches no decision. Did you mean "plugin:truenas"?`)
		require.Equal(t, `decided = { "backups" = "on tape" }`, tgt.Records()[0].(module.Reading).Override)

		require.Empty(t, tgt.Converge(majorCheck(), answering("plugin:truenas", "role:Deploy")))
	})
}

func TestAnUpgradedClusterIsNeitherAskedNorPrepared(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tgt := labkit.New(t, 1, nil)
		require.Empty(t, tgt.Converge(majorCheck(), `decided = { "plugin:truenas" = "4" }`))
		require.Empty(t, tgt.Converge(majorPrepare(), `skip = ["microcode"]`))
		require.Empty(t, tgt.Warnings())
	})
}

func TestCheckFindsWhatBreaksOn9(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tgt := nodesOf8(t, 1)
		for _, f := range []lab.Fault{
			{Kind: "guests", Value: "100"}, {Kind: "passthrough-driver", Value: "100"},
			{Kind: "guests", Value: "200 type=lxc running=1"}, {Kind: "container-systemd", Value: "200"},
			{Kind: "guests", Value: "201 type=lxc running=1"}, {Kind: "container-systemd", Value: "201:231"},
			{Kind: "storage-patched"},
		} {
			f.Target = "pve1"
			tgt.Fault(f)
		}
		tgt.Must("pve1", `printf 'vzdump: a\n\tvmid 200\n\nvzdump: b\n\tall 1\n\tenabled 0\n' >/etc/pve/jobs.cfg`)
		_, err := tgt.Plan(majorCheck(), answering())
		require.Regexp(t, `^nvidia:vgpu patched:PVE/\S+ container:cgroup:200 container:cgroup:201 vm:passthrough:100 `+
			`the running container 200 .* the running container 201 .* VE 9$`, strings.Join(openDecisions(t, err), " "))
		require.Contains(t, strings.Join(tgt.Warnings(), "\n"), "covers these guests: 100, 201")
	})
}

func TestCheckMountsStoppedContainersOnlyWhenApplied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tgt := nodesOf8(t, 1)
		tgt.Fault(lab.Fault{Kind: "guests", Target: "pve1", Value: "207 type=lxc"})
		tgt.Fault(lab.Fault{Kind: "container-systemd", Target: "pve1", Value: "207"})
		apply := func(names ...string) error {
			changes, err := tgt.Plan(majorCheck(), answering(names...))
			require.NoError(t, err)
			return tgt.Apply(changes)
		}
		require.Equal(t, []string{"container:cgroup:207"}, openDecisions(t, apply()))
		require.NoError(t, apply("container:cgroup:207"))
		require.NotContains(t, strings.Join(tgt.Warnings(), "\n"), "matches no decision")

		tgt.Fault(lab.Fault{Kind: "guest-lock", Target: "pve1", Value: "207"})
		require.NoError(t, apply())
		require.Len(t, tgt.Jobs(), 2, "a locked container is not mounted")
	})
}

func TestABlockerCannotBeDecided(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tgt := nodesOf8(t, 1)
		tgt.Must("pve1", "echo 'Ciphers 3des-cbc' >/root/.ssh/config")
		_, err := tgt.Plan(majorCheck(), answering("ssh:ciphers"))
		require.ErrorContains(t, err, "3des")
		require.Contains(t, strings.Join(tgt.Warnings(), "\n"), "cannot be accepted with a decision")

		tgt.Must("pve1", "systemctl stop pve-cluster")
		_, err = tgt.Plan(majorCheck(), answering())
		require.ErrorContains(t, err, "pve8to9: the output ended without a summary")
	})
}

func TestSurveysKnowTheStagesOfNodesOutsideTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tgt := labkit.New(t, 2, func(s *lab.Spec) { s.Hosts[0].PVE = "8.4" })
		tgt.All = tgt.All[:1]
		nodes, err := surveyNodes(t.Context(), tgt)
		require.NoError(t, err)
		require.Equal(t, surveyedNode{name: "pve2", stage: major.New, outside: true}, nodes[1])
	})
}

func TestCheckRecognizesAbandonedCeph(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tgt := nodesOf8(t, 1)
		tgt.Fault(lab.Fault{Kind: "ceph-remains", Target: "pve1"})
		_, err := tgt.Plan(majorCheck(), answering())
		require.ErrorContains(t, err, "looks abandoned")
		require.NotContains(t, err.Error(), "ceph_upgrade")
	})
}
