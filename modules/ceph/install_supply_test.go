package ceph

import (
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/stretchr/testify/require"
)

func TestAnInstallationThatMustFailIsRefused(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := labOf(t, 1, func(s *lab.Spec) { s.Hosts[0].PVE = "9.2.11" })
		plan := func(args string) error {
			_, err := tgt.Plan(cephInstall(), args)
			return err
		}
		require.ErrorContains(t, plan(""), `set repository = "no-subscription"`)
		require.ErrorContains(t, plan(`repository = "manual"`), "no usable repository")

		tgt.Earlier = []module.Planned{traits.Planned("command", forecast.Opaque, module.Change{Host: "pve1"})}
		require.NoError(t, plan(""), "a command may set the key")
		tgt.Earlier = nil

		tgt.Must("pve1", "mkdir -p /etc/apt; echo machine enterprise.proxmox.com >/etc/apt/auth.conf")
		require.NoError(t, plan(""))
		tgt.Must("pve1", "pvesubscription set pve1c-0000000000")
		require.ErrorContains(t, plan(""), "expired")
		tgt.Must("pve1", "pvesubscription set pve1c-0123456789")
		require.NoError(t, plan(""))

		tgt.Must("pve1", "echo deb http://download.proxmox.com/debian/ceph-tentacle trixie test >/etc/apt/sources.list.d/x.list")
		require.ErrorContains(t, plan(`version = "squid"`), "x.list enables Ceph tentacle")
		require.NoError(t, plan(`repository = "manual"`))

		require.NoError(t, tgt.Lab.AddUpdates(nil, "ceph=20.2.4-pve1"))
		tgt.Must("pve1", "apt-get update")
		tgt.Eventually("pve1", "[ $(stat -c %a /etc/pve/local) = 755 ]")
		labDisks(tgt)
		_, err := tgt.Plan(cephInit(), labBase)
		require.ErrorContains(t, err, "cannot use RBD storages")
	})
}

func TestANewClusterGetsTheReleaseThatAnotherTaskNames(t *testing.T) {
	s := newSite(t, "pve1")
	s.nodes["pve1"].release = "9.2.11"
	w, err := look(t.Context(), s.target())
	require.NoError(t, err)
	require.Equal(t, "squid", w.release(choosing(s.target()), "test"))
}

func TestTheRepositoryFollowsAnotherTask(t *testing.T) {
	s := newSite(t, "pve1")
	require.Equal(t, "test", declaredRepository(choosing(s.target()), "pve1"))
	require.Equal(t, "enterprise", declaredRepository(s.target(), "pve1"))
}

func TestWhatPvecephWouldRejectIsRefused(t *testing.T) {
	const network = "network = \"10.0.3.0/24\"\n"
	for args, want := range map[string]string{
		`mon_addresses = { pve1 = "192.0.2.11" }`: "outside Ceph's public network",
		`fs "files" { pg_num = 50 }`:              "a multiple of 4",
		`fs "files" {}`:                           "never become active",
		`pool "vm" {}`:                            "never become active",
	} {
		tgt := withDisks(newSite(t, "pve1", "pve2", "pve3").target(), "pve1")
		require.Contains(t, refused(t, cephInit(), tgt, network+args), want)
	}
	s := fresh(t)
	s.public = "10.0.3.0/24, 192.0.2.0/24"
	require.Len(t, testkit.Plan(t, cephMon(), s.target(), ""), 3)
	s.public = "10.0.3.0/24, 10.0.4.0/24"
	require.Contains(t, refused(t, cephMon(), s.target(), ""), "no address in the public network 10.0.4.0/24")
}

func TestATargetSizeIsSentAsPvecephTakesIt(t *testing.T) {
	for text, want := range map[string]string{"2T": "2T", "2 KiB": "2048", "1.5k": "1536"} {
		changes := testkit.Plan(t, cephPool(), made(t).target(), "name = \"new\"\ntarget_size = \""+text+"\"")
		require.Subset(t, changes[0].After, map[string]any{"target_size": want})
	}
}

func TestAPoolOfANewClusterNeedsItsClassAndItsDomain(t *testing.T) {
	task := func(rule string) string {
		return "network = \"10.0.3.0/24\"\npool \"vm\" {\ncrush_rule = \"own\"\n" + rule + "\n}"
	}
	s := newSite(t, "pve1", "pve2", "pve3")
	tgt := withDisks(s.target(), s.order...)
	require.Contains(t, refused(t, cephInit(), tgt, task(`device_class = "nvme"`)), "of class nvme")
	require.Contains(t, refused(t, cephInit(), tgt, task(`failure_domain = "rack"`)), "can place 0 of the pool's replicas")
	require.NotEmpty(t, testkit.Plan(t, cephInit(), tgt, task(`device_class = "ssd"`)))
}

func TestOnlyAClusterWithoutOSDsForcesItsRelease(t *testing.T) {
	const force = "--yes-i-really-mean-it"
	require.Contains(t, requireRelease("squid", &ceph.OSDMap{}), force)
	require.NotContains(t, requireRelease("squid", &ceph.OSDMap{OSDs: []ceph.OSD{{}}}), force)
}

// choosing gives a runbook a task that chooses a release and a repository.
func choosing(t *testkit.Target) *testkit.Target {
	t.Declared = map[string]any{"packages": software{Version: "squid", Repository: "test"}}
	return t
}
