package cluster

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/testkit/canned"
	"github.com/stretchr/testify/require"
)

const removePve2 = `node = "pve2"; confirm = "pve2"`

var (
	pve2Answers = canned.Alive("192.0.2.12")
	pve2IsOut   = canned.Members("pve1", "pve3")
	// pve2Leaves lets pvecm delnode work.
	pve2Leaves = canned.After(`pvecm delnode`, pve2IsOut)
)

// confOf is corosync.conf of the three nodes, with further sections.
func confOf(version int, more string) string {
	var nodes string
	for i := range 3 {
		nodes += fmt.Sprintf("node {\nname: pve%d\nnodeid: %[1]d\nquorum_votes: 1\nring0_addr: 192.0.2.1%[1]d\n}\n",
			i+1)
	}
	return fmt.Sprintf("nodelist {\n%s}\ntotem {\ncluster_name: lab\nconfig_version: %d\n}\n%s", nodes, version, more)
}

func TestARemovalIsRefused(t *testing.T) {
	const fence = `fence {; address = "192.0.2.112"; user = "admin"; password = secret.bmc; }`
	canned.Table{
		"not of a silent node": {Warns: "pve2 does not respond", Does: "pvecm delnode pve2"},
		"it is online":         {Given: canned.Back("pve2"), Refused: "pve2 is online"},
		"it answers a ping":    {Given: pve2Answers, Refused: "192.0.2.12 answers a ping"},
		"not if its address is reused": {
			Args:  `reused_addresses = ["192.0.2.12"]`,
			Given: pve2Answers,
			Plans: "remove pve2",
		},
		"pxrun logs in to it": {
			Given: canned.All(
				canned.Back("pve2"),
				canned.Unseen("pve2"),
				canned.Says(`: hostname$`, "pve2.example.test"),
			),
			Refused: "pxrun can log in to it",
		},
		"nobody can ask": {
			Given:   canned.Says(`192.0.2.12 ping`, "0 ping ping: connect: Network is unreachable\n"),
			Refused: "none of the node's addresses could be probed",
		},
		"the probe fails": {
			Given:  canned.Fails(`192.0.2.12 ping`, "no fork"),
			Broken: "check whether pve2 is powered off",
		},
		"its power is on": {
			Args:    fence,
			Given:   canned.Says(`ipmitool`, "Chassis Power is on"),
			Refused: "the power is on",
		},
		"not if that is off": {
			Args:  fence,
			Given: canned.Says(`ipmitool`, "Chassis Power is off"),
			Plans: "remove pve2",
		},
		"its controller is silent": {
			Args:    fence,
			Given:   canned.Fails(`ipmitool`, "timeout"),
			Refused: "cannot be read.*timeout",
		},
		"its controller makes no sense": {
			Args:    fence,
			Given:   canned.Says(`ipmitool`, "?"),
			Refused: "cannot be read.*unexpected output",
		},
		"an option as its user": {
			Args:    strings.Replace(fence, "admin", "-f", 1),
			Invalid: "not a valid user name",
		},
		"it has a guest": {
			Given:   canned.Guest(100, "pve2", "name: web"),
			Refused: "the node has guest 100",
		},
		"its guests cannot be read": {
			Given:   canned.Unread("configs"),
			Refused: "readable configurations of the node's guests",
		},
		"no quorum": {Given: canned.Off("pve3"), Refused: "no reachable member is quorate"},
		"no quorum for cleaning": {
			Given:   canned.All(pve2IsOut, canned.Off("pve3")),
			Refused: "no reachable member is quorate",
		},
		"a member that pxrun does not reach": {
			Given:  canned.Silent("pve3"),
			Broken: "pve3: no route",
		},
		"a member that cannot be read": {
			Given:   canned.Unread("guests@pve3"),
			Refused: "members that respond",
		},
		"two configurations": {
			Given:   canned.Read("localconf@pve3", confOf(2, "")),
			Refused: "with the same configuration",
		},
		"another cluster":            {Args: `cluster = "other"`, Refused: "no other node is a member"},
		"no name of a cluster":       {Args: `cluster = "a b"`, Invalid: "cluster"},
		"a member outside the limit": {Given: canned.Limit("pve1"), Refused: "--limit"},
		"it is back after the plan": {
			Then:  canned.Back("pve2"),
			Fails: "pve2 is online",
			Never: canned.Anything,
		},
		"it answers after the plan": {
			Then:  pve2Answers,
			Fails: "answers a ping",
			Never: canned.Anything,
		},
		"a member is silent after the plan": {
			Then:  canned.Silent("pve3"),
			Fails: "pve3: no route",
			Never: canned.Anything,
		},
		"the cluster has gone after the plan": {
			Then:  canned.All(canned.Missing("conf"), canned.Missing("localconf")),
			Fails: "no member of cluster",
			Never: canned.Anything,
		},
		"the probe fails after the plan": {
			Then:  canned.Fails(`192.0.2.12 ping`, "no fork"),
			Fails: "check whether pve2 is powered off",
			Never: canned.Anything,
		},
		"pvecm fails": {Given: canned.Fails(`delnode`, "no lock"), Fails: "no lock"},
		"a member still lists it": {
			Given: canned.After(`delnode`, canned.Read("conf@pve3", confOf(3, ""))),
			Fails: "still has pve2",
		},
		"a member runs with the old file": {
			Given: canned.After(`delnode`, canned.Read("localconf@pve3", confOf(3, ""))),
			Fails: "/etc/corosync/corosync.conf is not the same",
		},
		"a member has gone with it": {
			Given: canned.After(`delnode`, canned.Silent("pve3")),
			Fails: "only 1 of 2 members",
		},
		"the quorum has gone with it": {
			Given: canned.After(`delnode`, canned.Unseen("pve3")),
			Fails: "not quorate",
		},
		"it has joined again before the cleaning": {
			Args:  "clean = true",
			Given: canned.All(pve2IsOut, canned.Read("groups", "group: db\n\tnodes pve1,pve2\n")),
			Then:  canned.Members("pve1", "pve2", "pve3"),
			Fails: "references to it are kept",
			Never: canned.Anything,
		},
		"a group has only it by now": {
			Args:  "clean = true",
			Given: canned.All(pve2IsOut, canned.Read("groups", "group: db\n\tnodes pve1,pve2\n")),
			Then:  canned.Read("groups", "group: db\n\tnodes pve2\n"),
			Fails: "db",
			Never: canned.Anything,
		},
	}.Run(t, nodeRemove(), removePve2, canned.Off("pve2"), pve2Leaves)
}

// Corosync may be quorate by a QDevice, or because somebody has lowered the expected votes.
func TestARemovalCountsTheVotesThatStay(t *testing.T) {
	const members = `{"nodename":"pve1","cluster":{"name":"lab","quorate":1},"nodelist":{"pve1":{"id":1,"online":1}}}`
	withDevice := confOf(3, "quorum {\ndevice {\nmodel: net\nvotes: 1\nnet {\nhost: 192.0.2.50\n}\n}\n}\n")
	canned.Table{
		"too few": {Refused: "only 1 of 2 votes would remain"},
		"a QDevice needs all nodes": {
			Given:   canned.All(canned.Read("conf", withDevice), canned.Read("localconf", withDevice)),
			Refused: "pve3 is offline too, and a QDevice",
		},
	}.Run(t, nodeRemove(), removePve2, canned.Off("pve2"), canned.Silent("pve3"), canned.Read("members", members))
}

func TestARemovalNeedsTheWordOfCeph(t *testing.T) {
	lastCopy := &cephView{Cluster: &ceph.Cluster{Answers: true, Status: &ceph.Status{}, Map: &ceph.OSDMap{
		OSDs:  []ceph.OSD{{ID: 3, Host: "pve2", In: true}, {ID: 4, Host: "pve2", In: true}},
		Pools: []ceph.Pool{{Name: "vm", Size: 3, MinSize: 2}},
	}}}
	for name, c := range map[string]struct {
		args     nodeRemoveArgs
		ceph     *cephView
		err      error
		override string
	}{
		"no Ceph":          {ceph: &cephView{Cluster: &ceph.Cluster{}}},
		"no answer":        {err: errors.New("timeout"), override: "ceph_unknown"},
		"which is allowed": {args: nodeRemoveArgs{Allow: []string{"ceph_unknown"}}, err: errors.New("timeout")},
		"the last copy":    {ceph: lastCopy, override: "abandon_osds = [3, 4]"},
		"one OSD given up": {args: nodeRemoveArgs{AbandonOSDs: []int{3}}, ceph: lastCopy, override: "abandon_osds"},
		"both given up":    {args: nodeRemoveArgs{AbandonOSDs: []int{3, 4}}, ceph: lastCopy},
	} {
		c.args.Node = "pve2"
		_, refusal := (&removal{args: c.args, listed: true}).judgeCeph(c.ceph, c.err)
		require.Equal(t, c.override != "", refusal != nil, name)
		if refusal != nil {
			require.Contains(t, refusal.Override, c.override, name)
		}
	}
	silent := canned.New(t, canned.Read("conf", "[global]\nfsid = 1\nmon_host = 192.0.2.11\n"), canned.Unread("ceph"))
	_, err := readCephView(t.Context(), silent.Target, []string{"pve1"})
	require.ErrorContains(t, err, "ceph failed")

	canned.Table{
		"the plan asks": {
			Given:   canned.Cut(ceph.ProbeCluster()),
			Refused: "cannot query Ceph",
		},
	}.Run(t, nodeRemove(), removePve2, canned.Off("pve2"))
}
