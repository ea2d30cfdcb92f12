package ceph

import (
	"cmp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/stretchr/testify/require"
)

const toSquid = `to = "squid"`

func labReef(t *testing.T) *labkit.Target {
	t.Helper()
	tgt := labRunning(t, "8.4.1", "18.2.4-pve3")
	tgt.Fault(lab.Fault{Kind: "ceph-version"})
	tgt.Must("pve1", "ceph fs set files max_mds 2 && ceph fs set files allow_standby_replay true")
	return tgt
}

// attempt plans and applies once, and returns the first error.
func attempt(tgt *labkit.Target, m module.Module, args string) error {
	changes, err := tgt.Plan(m, args)
	if err != nil {
		return err
	}
	return tgt.Apply(changes)
}

func undo(t *testing.T, tgt *labkit.Target, c module.Change) error {
	t.Helper()
	_, err := members.Exec(t.Context(), tgt, c.Undo.Host, c.Undo.Command)
	return err
}

func requireSettingsRestored(t *testing.T, tgt *labkit.Target) {
	t.Helper()
	state := tgt.Must("pve1", "ceph osd dump; ceph config-key dump; ceph fs dump -f json; ls /etc/apt/sources.list.d")
	require.NotContains(t, state, "noout")
	require.NotContains(t, state, "pxrun")
	require.Contains(t, state, `"max_mds":2`)
	require.Contains(t, state, `"allow_standby_replay":true`)
}

func TestScenarioUpgradeContinuesAfterEachChange(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := labReef(t)
		require.ErrorContains(t, attempt(tgt, cephUpgradeDaemons(), toSquid), "squid is not installed")
		require.Len(t, tgt.Converge(cephUpgradePackages(), toSquid), 6)
		require.ErrorContains(t, attempt(tgt, cephUpgradeFinish(), toSquid), "mon.pve1 still runs 18.2.4")
		for _, want := range []string{
			"set noout", "mon.pve1", "mon.pve2", "mon.pve3", "mgr.pve2", "mgr.pve3", "mgr.pve1", "osd.0", "osd.1", "osd.2", "unset noout",
			"reduce CephFS files", "mds.pve2", "mds.pve3", "mds.pve1", "restore max_mds 2",
		} {
			changes, err := tgt.Plan(cephUpgradeDaemons(), toSquid+"\nsoak = \"0s\"")
			require.NoError(t, err)
			require.Contains(t, changes[0].Summary, want)
			require.NoError(t, tgt.Apply(changes[:1]))
		}
		tgt.Must("pve1", "ceph health detail | grep OSD_UPGRADE_FINISHED")
		require.Len(t, tgt.Converge(cephUpgradeFinish(), toSquid), 1)
		require.Empty(t, tgt.Converge(cephUpgradeDaemons(), toSquid))
		tgt.Must("pve1", "ceph health | grep HEALTH_OK && ! ceph versions | grep reef")
		requireSettingsRestored(t, tgt)
	})
}

func TestScenarioUpgradeRevertsItsSettings(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := labReef(t)
		const sources = "grep -r ceph /etc/apt/sources.list.d"
		tgt.Must("pve1", "echo 'deb [signed-by=/etc/ceph-reef.gpg] http://mirror.test/ceph-reef bookworm no-subscription' >/etc/apt/sources.list.d/ceph.list")
		before := tgt.Must("pve1", sources)
		changes, err := tgt.Plan(cephUpgradePackages(), toSquid)
		require.NoError(t, err)
		require.NoError(t, tgt.Apply(changes[:1]))
		require.NoError(t, undo(t, tgt, changes[0]))
		require.Equal(t, before, tgt.Must("pve1", sources))
		tgt.Converge(cephUpgradePackages(), toSquid)
		require.NoError(t, undo(t, tgt, changes[0]))
		require.Equal(t, strings.Replace(before, "test/ceph-reef", "test/ceph-squid", 1), tgt.Must("pve1", sources), "it stays with the new packages")

		changes, err = tgt.Plan(cephUpgradeDaemons(), toSquid+"\nhealthy_within = \"2m\"")
		require.NoError(t, err)
		at := func(summary string) int {
			return slices.IndexFunc(changes, func(c module.Change) bool { return strings.Contains(c.Summary, summary) })
		}
		noout, reduce := changes[0], changes[at("reduce")]
		for _, c := range []module.Change{noout, reduce} {
			require.NoError(t, tgt.Apply([]module.Change{c}))
			require.NoError(t, undo(t, tgt, c))
		}
		requireSettingsRestored(t, tgt)

		require.NoError(t, tgt.Apply(changes[:at("osd.0")]))
		tgt.Fault(lab.Fault{Kind: "osd-down", Value: "2"})
		tgt.Must("pve1", "sleep 30")
		require.ErrorContains(t, tgt.Apply(changes[at("osd.0"):]), "OSD_DOWN")
		tgt.Must("pve1", "ceph osd metadata 0 | grep reef")
		require.Contains(t, tgt.Must("pve1", "ceph osd dump"), "noout", "an OSD is away")
		heal(t, tgt)
		err = tgt.Apply(changes[at("osd.0"):])
		require.ErrorContains(t, err, "ceph-osd@2 crashed")
		require.ErrorAs(t, err, new(*module.RevertedError))
		require.NotContains(t, tgt.Must("pve1", "ceph osd dump; ceph config-key dump"), "noout", "all OSDs are up")
		tgt.Must("pve1", "ceph osd metadata 0 | grep reef")
		tgt.Accepted = []string{"daemon:pve3:ceph-osd-2"}
		changes, err = tgt.Plan(cephUpgradeDaemons(), toSquid)
		require.NoError(t, err)

		require.NoError(t, tgt.Apply(changes[at("osd.0"):at("mds.pve1")]))
		require.ErrorContains(t, undo(t, tgt, reduce), "two releases")
		tgt.Must("pve1", "ceph osd set noout")
		require.NoError(t, undo(t, tgt, noout))
		tgt.Accepted = []string{"ceph_flags:noout"}
		tgt.Converge(cephUpgradeDaemons(), toSquid)
		require.Contains(t, tgt.Must("pve1", "ceph osd dump"), "noout", "an admin's flag stays")
	})
}

func TestScenarioUpgradeStopsBeforeAnyInstallation(t *testing.T) {
	t.Parallel()
	for want, c := range map[string]struct {
		pve, version, to, do string
		fault                lab.Fault
	}{
		"mon.pve1 runs 17.2.8":                             {version: "17.2.8-pve2"},
		"18.2.2-pve1 is installed":                         {version: "18.2.2-pve1"},
		"does not support Ceph tentacle":                   {version: "19.2.3-pve3", to: "tentacle"},
		"does not support the cipher introduced in 19.2.6": {pve: "9.1.8", version: "19.2.6-pve1", to: "tentacle"},
		"noout is set":                                     {do: "ceph osd set noout"},
		"ok-to-stop 0: EBUSY":                              {do: "ceph osd pool set data min_size 3; sleep 10"},
		"MON_DOWN":                                         {do: "systemctl stop ceph-mon@pve3; sleep 10"},
		"no Ceph repository":                               {do: "rm /etc/apt/sources.list.d/ceph.list"},
		"apt would not upgrade ceph-":                      {do: "apt-mark hold ceph-osd"},
		"mgr.pve3 is not on any of the cluster's":          {do: "rm -r /var/lib/ceph/mgr/ceph-pve3"},
		"pvesubscription update":                           {fault: lab.Fault{Kind: "apt-401", Target: "pve3"}},
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				version := cmp.Or(c.version, "18.2.4-pve3")
				tgt := labRunning(t, cmp.Or(c.pve, "8.4.1"), version)
				tgt.Must("pve3", cmp.Or(c.do, "true"))
				if c.pve != "" { // an outdated mirror
					require.NoError(t, tgt.Lab.AddUpdates(nil, "ceph=20.2.0-pve1"))
				}
				if c.fault.Kind != "" {
					tgt.Fault(c.fault)
				}
				require.ErrorContains(t, attempt(tgt, cephUpgradePackages(), `to = "`+cmp.Or(c.to, "squid")+`"`), want)
				require.Contains(t, tgt.Must("pve1", "dpkg-query -W ceph-mon"), version)
				if c.pve != "" { // the harm that was avoided
					tgt.Must("pve1", "apt-get -y dist-upgrade && systemctl restart ceph-mgr@pve1 && ! systemctl restart ceph-mon@pve1")
				}
			})
		})
	}
}

// labBeforeTentacle has an RBD storage, and 20.2.4 on offer.
func labBeforeTentacle(t *testing.T) *labkit.Target {
	t.Helper()
	tgt := labRunning(t, "9.1.8", "19.2.3-pve3")
	tgt.Must("pve1", "pveceph pool create vms --pg_num 8 --pg_autoscale_mode off --add_storages 1; sleep 30")
	for _, h := range tgt.All {
		for _, p := range tgt.Lab.Ceph().PackagesOf(h.Name)("20.2.4-pve1") {
			p.Repo, p.Suite = "ceph-tentacle", "trixie"
			tgt.Lab.Machine(h.Name).Publish(p)
		}
	}
	return tgt
}

func TestUpgradeRefusesAClientThatBreaksStorages(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := labBeforeTentacle(t)
		require.ErrorContains(t, attempt(tgt, cephUpgradePackages(), `to = "tentacle"`), "cannot use RBD storages")
		require.NotContains(t, tgt.Must("pve1", "pvesm status"), "inactive")
		require.Contains(t, tgt.Must("pve1", "apt-get -y dist-upgrade; pvesm status"), "inactive", "the harm that was avoided")
	})
}

func TestUpgradeVerifiesStorages(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := labBeforeTentacle(t)
		require.NoError(t, tgt.Lab.AddUpdates(nil, "libpve-storage-perl=9.1.99"))
		for _, h := range tgt.All {
			tgt.Must(h.Name, "apt-get update && apt-get -y dist-upgrade")
		}
		tgt.Fault(lab.Fault{Kind: "fail", Target: "pve3", Match: "^pvesm status", Nth: 2, Every: true})
		require.ErrorContains(t, attempt(tgt, cephUpgradePackages(), `to = "tentacle"`), "storage vms works on pve3")
		require.NoError(t, attempt(tgt, cephUpgradePackages(), `to = "tentacle"`))
		require.Contains(t, strings.Join(tgt.Warnings(), "\n"), "storage vms does not work with the new client")
	})
}

func TestUpgradeReadsABusyNode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := labRunning(t, "8.4.1", "18.2.4-pve3")
		tgt.Fault(lab.Fault{Kind: "slow", Phase: "ceph:command", Value: "25s", Every: true})
		changes, err := tgt.Plan(cephUpgradeDaemons(), toSquid)
		require.NoError(t, err)
		require.NotEmpty(t, changes)
	})
}

func TestGateReadsABusyNode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := labRunning(t, "8.4.1", "18.2.4-pve3")
		tgt.Fault(lab.Fault{Kind: "slow", Match: "^ceph .*osd dump", Value: "25s", Every: true})
		v := gates.CephBears(t.Context(), tgt, "pve1", "pve3")
		require.True(t, v.OK, v.Saw)
		tgt.Fault(lab.Fault{Kind: "slow", Match: "^ceph .*mon dump", Value: "2m", Every: true})
		require.Contains(t, gates.CephBears(t.Context(), tgt, "pve1", "pve3").Saw, "(mons): no response within 30 s")
	})
}

func TestUpgradeOfAnAbandonedCeph(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := labOf(t, 2, nil)
		require.ErrorContains(t, attempt(tgt, cephUpgradePackages(), toSquid), "has no Ceph")
		tgt.Fault(lab.Fault{Kind: "ceph-remains", Target: "pve1"})
		require.ErrorContains(t, attempt(tgt, cephUpgradePackages(), toSquid), "no daemon on any node")
	})
}

func TestRanksAreRestoredDespiteHealthWarnings(t *testing.T) {
	u := upgrade{admin: "pve1", running: &ceph.Running{Filesystems: []ceph.MDSMap{{Name: "shared", MaxMDS: 2}}}}
	reduce := u.onOneRank([]module.Change{{}})[0]
	require.Contains(t, reduce.Undo.Command.Script, `max_mds "$2" --yes-i-really-mean-it`)
}
