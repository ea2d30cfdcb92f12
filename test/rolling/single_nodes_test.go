package rolling_test

import "github.com/pxrun/pxrun/lab"

// nodeFaults are those of nodes, of their way back, and of what holds the cluster together.
var nodeFaults = []single{
	{
		name: "a node returns late", shape: three(),
		what:   strikes(lab.Fault{Kind: "slow", Value: "5m", Phase: "boot:start", Target: "pve1"}),
		stands: upgraded,
	},
	{
		name: "a node never returns", shape: three(both),
		what: strikes(lab.Fault{Kind: "power-off", Phase: "boot:start", Target: "pve1"}),
		code: partly, says: []string{"pve1 has not come back within 8m", "from pve2: the cluster does not see the node", "check: the node's console", "pxrun resume"}, stands: downOut, knows: emptiedKnown,
	},
	{
		name: "a node's new kernel hangs", shape: three(),
		what: strikes(lab.Fault{Kind: "kernel-hang", Target: "pve1"}),
		code: partly, says: []string{"pve1 has not come back within 8m", "select the previous kernel", "pxrun resume"}, stands: downOut, knows: emptiedKnown,
	},
	{
		name: "a node returns on the old kernel", shape: three(),
		incident: "boot:pve1",
		what:     mended(strikes(lab.Fault{Kind: "old-kernel", Target: "pve1"}), restarts("pve1")),
		code:     partly, says: []string{"pve1 booted kernel 6.17.2-1-pve instead of 6.17.4-1-pve", "proxmox-boot-tool refresh", "pxrun resume"}, stands: upgradedOut, knows: emptiedKnown,
	},
	{
		name: "a node returns without a link", shape: three(),
		what: strikes(lab.Fault{Kind: "link-down", Target: "pve1", Value: "10.0.2.1", Phase: "boot:start"}),
		code: partly, says: []string{"link 1", "pve1", "pxrun resume"}, stands: upgradedOut, knows: emptiedKnown,
	},
	{
		name: "a node returns without its HA agent", shape: three(),
		what: mended(strikes(lab.Fault{Kind: "unit-fails", Target: "pve1", Value: "pve-ha-lrm.service", Phase: "boot:start"}), func(m *mix) {
			m.w.must("pve1", "systemctl reset-failed pve-ha-lrm; systemctl start pve-ha-lrm")
		}),
		code: partly, says: []string{"pve-ha-lrm", "pve1", "pxrun resume"}, stands: upgradedOut, knows: emptiedKnown,
	},
	{
		name: "sshd says nothing when a node is to be emptied", shape: three(),
		what: when(isOut("pve1"), func(m *mix) { m.fault(lab.Fault{Kind: "sshd-hang", Target: "pve1"}) }),
		code: partly, says: []string{"pve1 is back in the cluster, but pxrun has not reached it within 8m", "do not power it off", "pxrun resume"}, stands: upgradedOut, knows: emptiedKnown,
	},
	{
		name: "sshd says nothing when a node is back", shape: three(),
		what: strikes(lab.Fault{Kind: "sshd-hang", Target: "pve1", Phase: "boot:start"}),
		code: partly, says: []string{"pve1", "pxrun resume"}, stands: upgradedOut, knows: emptiedKnown,
	},
	{
		name: "pmxcfs hangs when a node is back", shape: three(),
		what: strikes(lab.Fault{Kind: "pmxcfs-hang", Target: "pve1", Phase: "boot:start"}),
		code: partly, says: []string{"pve1 has not come back within 8m", "from pve2: the cluster does not see the node", "check: the node's console", "pxrun resume"}, stands: "100 on pve3, 101 on pve2, 102 on pve3, pve1 new, pve1 out", knows: emptiedKnown,
	},
	{
		name: "pmxcfs hangs on the node that is to be emptied", shape: three(noHA),
		what: mended(when(isOut("pve1"), func(m *mix) { m.fault(lab.Fault{Kind: "pmxcfs-hang", Target: "pve1"}) }), restarts("pve1")),
		code: partly, says: []string{"/etc/pve has not responded on pve1 for 2m", "check: systemctl status pve-cluster", "pve1 failed", "pxrun resume"}, stands: asBefore,
	},
	{
		// Its HA agent cannot write any more, and the watchdog restarts the node into the same.
		name: "pmxcfs hangs on the node that is to be emptied, and it is fenced", shape: three(),
		what: mended(when(isOut("pve1"), func(m *mix) { m.fault(lab.Fault{Kind: "pmxcfs-hang", Target: "pve1"}) }), restarts("pve1")),
		code: partly, says: []string{"the HA manager reports pve1 as unknown", "pve1 failed", "pxrun resume"}, stands: "100 stopped, 101 on pve2, 102 stopped, pve1 out", knows: "pve1/ledger",
	},
	{
		name: "pmxcfs hangs on a node before guests move to it", shape: three(),
		what: mended(when(isOut("pve1"), func(m *mix) { m.fault(lab.Fault{Kind: "pmxcfs-hang", Target: "pve3"}) }), restarts("pve3")),
		code: partly, says: []string{"saw: pve3 is offline", "pve1 failed", "pxrun resume"}, stands: asBefore,
	},
	{
		// It is fenced too, and what moves at that time stays locked: pxrun never takes a lock away.
		name: "pmxcfs hangs on a node while guests move to it", shape: three(),
		what: mended(when(isOn(100, "pve3"), func(m *mix) { m.fault(lab.Fault{Kind: "pmxcfs-hang", Target: "pve3"}) }), func(m *mix) {
			restarts("pve3")(m)
			m.w.must("pve3", "qm unlock 100 && pct unlock 102")
		}),
		code: partly, says: []string{"the cluster has not seen pve3 for 2m", "still locked (migrate)", "pct unlock 102 on pve3", "pve1 failed", "pxrun resume"},
		stands: "100 stopped, 102 stopped, pve1 out", knows: "pve1/drain/ct:102 pve1/drain/vm:100 pve1/ledger",
	},
	{
		name: "the arbiter dies while the first node is emptied", shape: three(two),
		what: when(isOut("pve1"), func(m *mix) { m.fault(lab.Fault{Kind: "power-off", Target: "arbiter"}) }),
		code: partly, says: []string{"--accept qdevice", "pxrun resume"},
	},
	{
		name: "the arbiter dies while the first node installs", shape: three(two),
		what: when(installs("pve1"), func(m *mix) { m.fault(lab.Fault{Kind: "power-off", Target: "arbiter"}) }),
		code: partly, says: []string{"1 of 3 votes remain without pve1, and 2 are needed", "the QDevice is not counted", "corosync-quorumtool", "pxrun resume"},
		stands: "100 on pve2, 101 on pve2, 102 on pve2, pve1 maintenance, pve1 new, pve1 out", knows: emptiedKnown,
	},
	{
		name: "the arbiter dies while the first node is out", shape: three(two),
		incident: "qdevice",
		what:     when(isDown("pve1"), func(m *mix) { m.fault(lab.Fault{Kind: "power-off", Target: "arbiter"}) }),
		code:     partly, says: []string{"QDevice", "pxrun resume"}, stands: "pve1 new",
	},
	{
		name: "a second node dies while the first is out", shape: three(both),
		incident: "boot:pve3",
		what:     when(isDown("pve1"), func(m *mix) { m.fault(lab.Fault{Kind: "power-off", Target: "pve3"}) }),
		code:     partly, says: []string{"saw: pve3 is down", "vm 100 (guest100) on pve3 is DOWN", "check: cat /etc/pve/.members", "pve1 failed", "pxrun resume"},
		stands: "100 stopped, 101 on pve2, 102 stopped, pve1 maintenance, pve1 new, pve1 out, pve3 down", knows: emptiedKnown,
	},
}

// deadlineFaults are phases that take longer than they may.
var deadlineFaults = []single{
	{
		name: "a node is not emptied in time", shape: three(with("drain_within=2m")),
		what: strikes(lab.Fault{Kind: "guest-dirty", Value: "100"}),
		code: partly, says: []string{" 2m", "pve1 failed", "pxrun resume"}, stands: asBefore,
	},
	{
		name: "packages are not installed in time", shape: three(with("upgrade_within=1m")),
		what: mended(strikes(lab.Fault{Kind: "slow", Target: "pve1", Value: "2m", Phase: "apt:unpack"}), func(m *mix) {
			m.w.must("pve1", `until dpkg-query -W -f '${Status}' pve-manager | grep -q unpacked; do sleep 0.2; done`)
			code, out := m.next.resume()
			m.keep("too early", code, out)
			m.equal("a resume that comes too early waits, and ends with", done, code)
			m.says("it", out, []string{"its packages are still being installed. Waiting."}, []string{"is not installed"})
		}),
		code: partly, says: []string{"timed out after 1m; the job was left running", "pve1 failed", "pxrun resume"}, stands: emptied, knows: emptiedKnown,
	},
	{
		name: "a node is not given back in time", shape: three(with("release_within=1m")),
		what: when(isDown("pve1"), func(m *mix) { m.fault(lab.Fault{Kind: "guest-dirty", Value: "100"}) }),
		code: partly, says: []string{" 1m", "pve1 failed", "pxrun resume"}, stands: "100 on pve3, pve1 new, pve1 out", knows: "pve1/drain/vm:100 pve1/ledger",
	},
}

// cephFaults are those of Ceph.
var cephFaults = []single{
	{
		name: "a node returns without an OSD", shape: three(withCeph, with("healthy_within=5m")),
		what: strikes(lab.Fault{Kind: "osd-down", Target: "pve1", Value: "0", Phase: "boot:start"}),
		code: partly, says: []string{"osd.0 is down", "replace_osd --arg osd=0", "pve1 failed", "pxrun resume"},
		stands: backOut, knows: emptiedKnown,
	},
	{
		name: "placement groups never get clean", shape: three(withCeph, with("healthy_within=5m")),
		what: when(isDown("pve1"), func(m *mix) { m.fault(lab.Fault{Kind: "pg-stuck", Value: "vm"}) }),
		code: partly, says: []string{"saw: placement groups: 1 active+remapped+backfill_toofull", "pve1 failed", "pxrun resume"},
		stands: backOut, knows: emptiedKnown,
	},
	{
		name: "Ceph's commands hang on the node that is to be emptied", shape: three(withCeph),
		what: when(isOut("pve1"), func(m *mix) { m.fault(lab.Fault{Kind: "ceph-hang", Target: "pve1"}) }),
		code: partly, says: []string{"saw: storage vm is inactive", "check: pvesm status", "pve1 failed", "pxrun resume"},
		stands: backOut, knows: emptiedKnown,
	},
	{
		name: "Ceph's commands hang everywhere", shape: three(withCeph),
		what: when(isOut("pve1"), func(m *mix) {
			for _, n := range m.shape.names() {
				m.fault(lab.Fault{Kind: "ceph-hang", Target: n})
			}
		}),
		code: partly, says: []string{"set noout for the OSDs of pve1", "RADOS timed out", "pve1 failed", "pxrun resume"}, stands: asBefore,
	},
	{
		name: "somebody had set noout", shape: three(withCeph),
		what: strikes(lab.Fault{Kind: "ceph-flag", Value: "noout"}),
		code: refused, says: []string{"--accept ceph_flags:noout", "check: ", "ceph osd unset noout"}, stands: "noout",
	},
	{
		name: "somebody sets noout while the first node is out", shape: three(both, withCeph),
		what: when(isDown("pve1"), func(m *mix) { m.fault(lab.Fault{Kind: "ceph-flag", Value: "noout"}) }),
		code: partly, says: []string{"noout was set on the whole cluster outside this run, and stays", "saw: a Ceph flag is set: noout", "pxrun resume"}, stands: "noout, pve1 new",
	},
}
