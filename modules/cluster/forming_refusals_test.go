package cluster

import (
	"net/netip"
	"testing"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/internal/testkit/canned"
	"github.com/stretchr/testify/assert"
)

func TestWhichJoinsAreNotPlanned(t *testing.T) {
	for want, change := range map[string]func(*joining){
		"":                           func(*joining) {},
		"pve1 is in another cluster": func(j *joining) { j.cluster = "other" },
		"quorum":                     func(j *joining) { j.states[1].Unread = frame.Unread{"quorum": "timed out"} },
		"a node that responds":       func(j *joining) { j.states[2].Unread = frame.Unread{"guests": "timed out"} },
		"corosync is running":        func(j *joining) { j.states[2].Quorum = &pve.QuorumStatus{} },
		"but the cluster has 2":      func(j *joining) { j.wanted.Nodes[2].Links = nil },
		"pve1 already has 10.0.0.1":  func(j *joining) { j.wanted.Nodes[2].Links = j.wanted.Nodes[0].Links },
		"pve2 already has node id 2": func(j *joining) { j.wanted.Nodes[2].ID = 2 },
	} {
		v := overTwoLinks(t)
		node, wanted := nodeWithTwoLinks(3)
		j := &joining{cluster: "lab", joiners: []string{"pve3"}, states: append(v.members, node)}
		j.wanted.Nodes = append(v.wanted.Nodes, wanted)
		change(j)
		steps, refusals := j.decide()
		testkit.Refused(t, refusals, want)
		assert.Equal(t, want == "", len(steps) > 0, want)
	}
}

func TestAQDeviceGoesForAJoinOnlyIfItCanComeBack(t *testing.T) {
	for _, c := range []struct{ host, choice, want string }{
		{"192.0.2.9", "restore", ""},
		{"witness", "restore", `the QDevice host is "witness"`},
		{"witness", "leave_off", ""},
	} {
		j := &joining{args: nodeJoinArgs{QDevice: c.choice}}
		j.deviceFits(&pve.CorosyncConf{Device: &pve.ConfDevice{Host: c.host}}, nil, true)
		testkit.Refused(t, j.refusals, c.want)
	}
}

func TestTheFirstNodeNeedsAVote(t *testing.T) {
	for votes, want := range map[int]string{1: "", 0: "configured with 0 votes"} {
		node, wanted := nodeWithTwoLinks(1)
		wanted.Votes = votes
		testkit.Refused(t, decideCreate("lab", node, nil, wanted).refused, want)
	}
}

func TestTheFirstNodeMustBeInTheRun(t *testing.T) {
	for skipped, want := range map[int]string{0: "", 1: "not among the hosts of this run"} {
		node, wanted := nodeWithTwoLinks(1)
		node.HostnameAddrs = wanted.Links[:1]
		node.Interfaces[1].Addrs[0] = netip.MustParsePrefix("192.0.2.11/24")
		target := canned.New(t).Target
		target.All = target.All[skipped:]
		_, err := createChanges(target, clusterCreateArgs{}, "lab", attendance{present: []pve.NodeState{node}})
		testkit.Refused(t, err, want)
	}
}

func TestPreflightNamesAnUnfinishedInstallation(t *testing.T) {
	for answer, want := range map[string]string{
		"inactive\n":           "",
		"inactive\ncorosync\n": "dpkg was interrupted",
		"active\ncorosync\n":   "packages are being installed",
	} {
		target := canned.New(t, canned.Says("systemctl", answer)).Target
		testkit.Refused(t, installing(t.Context(), target, findings{{Node: "pve1", Severity: pve.Critical}}), want)
	}
}
