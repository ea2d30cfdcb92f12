package cluster

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

// These tests are about clusters with a history: edited by hand, of mixed versions, or partly broken.

// editConf changes corosync.conf with a sed script and gives corosync time to load it.
func (t *labTarget) editConf(sed string) {
	t.TB.Helper()
	t.on("pve1", "sed -e '"+sed+"' -e 's/config_version: .*/&0/' /etc/pve/corosync.conf >/tmp/edited && cp /tmp/edited /etc/pve/corosync.conf")
	require.NoError(t.TB, t.Sleep(t.TB.Context(), 10*time.Second))
}

func (t *labTarget) status() pve.Report {
	return pve.Status(t.states(), pve.WantedCluster(t.In, t.Whole))
}

func (t *labTarget) warned() string { return strings.Join(t.Warnings(), "\n") }

func TestLabMovedLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		target := newLinkLab(t)
		target.wantLinks(1, 2)
		target.Converge(corosyncLink(), ``)

		// Somebody moved it in one edit: the file has the new addresses, corosync the old ones.
		target.editConf(`s/10.0.2./10.0.3./; s/linknumber: 1/&\n    knet_ping_interval: 300/`)
		target.wantLinks(1, 3)
		require.False(t, target.status().Healthy())
		require.Equal(t, []string{"change the addresses of corosync's link 1"}, target.Converge(corosyncLink(), ``))
		require.Contains(t, target.on("pve2", "corosync-cfgtool -n"), "10.0.3.2->10.0.3.1")
		require.Contains(t, target.on("pve2", "cat /etc/pve/corosync.conf"), "knet_ping_interval: 300")

		// A run that ends between the two edits is completed by the next.
		target.wantLinks(2, 3)
		changes, err := target.Plan(corosyncLink(), ``)
		require.NoError(t, err)
		run, edits := target.OnDetach, 0
		target.OnDetach = func(host string, j module.Job) (transport.Result, error) {
			if edits++; edits == 2 {
				return transport.Result{Exit: 1}, nil
			}
			return run(host, j)
		}
		require.ErrorContains(t, target.Apply(changes), "link 0 was removed")
		require.Equal(t, []string{"add link 0 to corosync"}, target.Converge(corosyncLink(), ``))
		require.True(t, target.status().Healthy())
	})
}

func TestLabLinksByName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		target := newLab(t, 3, nil).grown()
		for _, host := range target.In.Nodes {
			target.on(host, `for i in 1 2 3; do echo "10.0.1.$i ring-$i"; done >>/etc/hosts`)
		}
		target.editConf(`s/10.0.1./ring-/`)
		require.Empty(t, target.status().Findings)
		require.Empty(t, target.Converge(corosyncLink(), ``))

		target.wantLinks(1, 2)
		require.Equal(t, []string{"set the priority of corosync's link 0"}, target.Converge(corosyncLink(), ``))
		require.Contains(t, target.on("pve2", "cat /etc/pve/corosync.conf"), "ring0_addr: ring-2")

		target.wantLinks(3, 2)
		require.Len(t, target.status().Drift.Differences, 3, "a name does not hide a difference")
	})
}

func TestLabNodeWithoutQuorumVotes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		target := newLab(t, 3, nil)
		target.form()
		third := target.Whole.Hosts[2].Node
		third.Votes = 0
		target.refused(nodeJoin(), ``, "votes = 0")

		third.Votes = 1
		target.Converge(nodeJoin(), ``)
		target.editConf(`/quorum_votes/d`)
		third.Votes = 0
		require.Empty(t, target.Converge(nodeJoin(), ``))
		report := target.status()
		require.Equal(t, 3, report.Votes.Total)
		require.True(t, report.Healthy(), "%+v", report.Findings)
		require.Contains(t, report.Findings[0].Saw, "corosync gives it one vote")
	})
}

func TestLabJoinChecksLinkOrderAndName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		target := newLab(t, 2, nil)
		const loopback = `cp /etc/hosts /tmp/hosts; echo "127.0.1.1 $(hostname)" >/etc/hosts`
		target.on("pve1", loopback)
		target.refused(clusterCreate(), ``, "pve1 resolves to the loopback address")
		target.on("pve1", "cat /tmp/hosts >>/etc/hosts") // Proxmox skips a loopback address if there is another
		target.form()

		slices.Reverse(target.Whole.Hosts[1].Node.Links)
		target.refused(nodeJoin(), ``, "10.0.2.2 of link 0 is in the network that the cluster uses for link 1")
		slices.Reverse(target.Whole.Hosts[1].Node.Links)
		target.on("pve2", loopback)
		target.refused(nodeJoin(), ``, "pve2 resolves to the loopback address")
	})
}

func TestLabOnlyTheNodeThatIsCutOffIsBlamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		target := newLab(t, 3, nil).grown()
		for _, address := range []string{"10.0.1.3", "10.0.2.3"} {
			target.Fault(lab.Fault{Kind: "link-down", Target: "pve3", Value: address})
		}
		target.unseen("pve3")
		target.wantLinks(1, 2)
		for _, m := range []module.Module{nodeJoin(), preflight(time.Now), corosyncLink()} {
			_, err := target.Plan(m, ``)
			require.ErrorContains(t, err, "pve3")
			require.NotRegexp(t, `pve[12] is a member|does not see pve[12]`, err.Error())
		}
	})
}

func TestLabFolderStaysWhileTheHAMasterReadsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		target := newLab(t, 4, nil).grown()
		target.Fault(lab.Fault{Kind: "guests", Target: "pve1", Value: "100"})
		target.on("pve1", "ha-manager add vm:100 --state stopped")
		target.Eventually("pve1", "grep -q pve4 /etc/pve/ha/manager_status")
		target.gone("pve4")
		const clean, folder = removePve4 + "\nclean = true", "remove /etc/pve/nodes/pve4"
		require.NotContains(t, target.Converge(nodeRemove(), clean), folder)
		require.Contains(t, target.warned(), "the HA master still reads")
		target.on("pve1", `test "$(ls /etc/pve/nodes/pve4)" = lrm_status`)

		require.NoError(t, target.Sleep(t.Context(), 65*time.Minute))
		require.Equal(t, []string{folder}, target.Converge(nodeRemove(), clean))
	})
}

func TestLabRemovedQDeviceLeavesNoFailedUnit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		target := newArbiterLab(t, 2, "arbiter").grown()
		target.Converge(qdevice(), wantDevice)
		target.Converge(qdevice(), `ensure = "absent"`)
		require.Equal(t, "inactive", target.states()[1].Units["corosync-qdevice"].Active)

		target.Converge(qdevice(), wantDevice)
		target.on("pve1", "pvecm qdevice remove")
		require.Equal(t, []string{"reset the failed state of corosync-qdevice on pve2"}, target.Converge(qdevice(), `ensure = "absent"`))
	})
}

func TestLabArbiterOnAnotherPort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		target := newArbiterLab(t, 2, "arbiter").grown()
		target.Whole.Hosts[2].SSH.Port = 2222
		_, err := target.Plan(qdevice(), wantDevice)
		require.NoError(t, err, "2222 may be a forwarded port")
		require.Contains(t, target.warned(), "Port 2222")

		target.Fault(lab.Fault{Kind: "fail", Target: "pve1", Match: "ssh .*root@192.0.2.50", Value: "255:ssh: connect to host 192.0.2.50 port 22: Connection refused"})
		target.refused(qdevice(), wantDevice, "Port 2222")
	})
}

func TestLabDatacenterConverges(t *testing.T) {
	for _, src := range []string{
		`mac_prefix = "bc:24:11"`, `description = "notes\n\n"`, `registered_tags = ["b", "a"]`, `user_tag_access = { "user-allow-list" = "b;a" }`, `consent_text = "It's\nprivate"`,
	} {
		t.Run(src, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				target := newLab(t, 1, nil)
				target.on("pve1", "pvesh set /cluster/options --mac_prefix 02:00")
				require.Len(t, target.Converge(datacenter(), src), 1)
				target.on("pve1", "pvesh set /cluster/options --keyboard de") // rewrites the other options
				require.Empty(t, target.Converge(datacenter(), src))
			})
		})
	}
}

func TestLabOptionsFollowThePackageVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		target := newLab(t, 2, func(s *lab.Spec) { s.Hosts[0].PVE, s.Hosts[1].PVE = "9.3", "9.0" })
		target.refused(clusterCreate(), "node = \"pve2\"\ntoken_coefficient = 200", "pve-cluster 9.1.0 or newer")
		target.Converge(clusterCreate(), `token_coefficient = 200`)
		target.Converge(datacenter(), `location = { latitude = 48.2, longitude = 16.4 }`)
		target.Converge(nodeJoin(), ``)
		target.refused(datacenter(), `crs = { ha = "dynamic" }`, "pve2 has pve-cluster 9.0.6")
		target.Converge(datacenter(), `crs = { ha = "static" }`)
	})
}

func TestLabStatusWhileTheClusterIsCreated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		target := newLab(t, 1, nil)
		target.on("pve1", "systemd-run --unit=create pvecm create lab --link0 10.0.1.1,priority=20 --link1 10.0.2.1")
		seen := 0
		for range 30 {
			require.NoError(t, target.Sleep(t.Context(), 130*time.Millisecond))
			if report := target.status(); report.Nodes[0].Phase == pve.PhaseRunning {
				seen++
				require.True(t, report.Healthy(), "%+v", report.Findings)
				require.Equal(t, "pvecm create is running on pve1", report.Findings[len(report.Findings)-1].Saw)
			}
		}
		require.NotZero(t, seen)
	})
}
