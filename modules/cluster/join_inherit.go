package cluster

import (
	"cmp"
	"context"
	_ "embed"
	"slices"
	"sync"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/shellfile"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/plan/depends"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/diskkey"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// absentDrives prints the drives of the guests on nodes that are not online.
//
//go:embed join_absent_drives.sh
var absentDrives string

// cephDaemons lists Ceph's daemons by host. It asks Ceph only while a member is offline.
var cephDaemons = `grep -qs mon_host /etc/pve/ceph.conf && grep -q '"online": 0' /etc/pve/.members || exit 0
` + ceph.Script(5, ceph.Ask("", "node ls")) + " 2>/dev/null"

// unlessMember begins a read that only concerns a node which has yet to join.
const unlessMember = "[ ! -e /etc/corosync/corosync.conf ] || exit 0\n"

func shellRead(name, script string) frame.Read {
	return frame.Read{Name: name, Seconds: 10, Command: "sh -c " + shellescape.Quote(script)}
}

// inheritanceProbe reads what a joining node takes over from the cluster, and what it has for that.
var inheritanceProbe = sync.OnceValue(func() transport.Command {
	return frame.Command(90*time.Second,
		pve.StorageFile.Read("storages"),
		storage.KeysRead,
		pve.CephFile.Read("ceph_conf"),
		frame.Read{
			Name: "drives", Seconds: 10, Pmxcfs: true,
			Command: "sh -c " + shellescape.Quote(shellfile.Fill(absentDrives, "drives", diskkey.Attached)),
		},
		shellRead("daemons", cephDaemons),
		shellRead("zfs", unlessMember+"command -v zfs >/dev/null || exit 0\nzfs list -H -t filesystem -o name"),
		shellRead("lvm", unlessMember+"vgs --noheadings -o vg_name && lvs --noheadings --separator / -o vg_name,lv_name"),
		shellRead("mounts", unlessMember+"cat /proc/mounts"),
	)
})

func inheritanceProbes(t module.Target) []module.Probe {
	if t.Cluster() == nil || len(t.Cluster().Nodes) < 2 {
		return nil
	}
	return members.ProbesOn(t.Cluster().Nodes, inheritanceProbe())
}

// inheritance is a node with its answers to inheritanceProbe. unread says why there are none.
type inheritance struct {
	host    string
	answers frame.Answers
	unread  string
}

// readInheritances reads the nodes that answer, by name. The engine has fetched the probes with the nodes' states.
func (j *joining) readInheritances(ctx context.Context, t module.Target) map[string]inheritance {
	byHost := map[string]inheritance{}
	read := func(s pve.NodeState) inheritance {
		if s.Err != nil {
			return inheritance{host: s.Host, unread: s.Err.Error()}
		}
		answers, err := members.Answers(ctx, t, s.Host, inheritanceProbe())
		if err != nil {
			return inheritance{host: s.Host, unread: err.Error()}
		}
		return inheritance{s.Host, answers, answers.Missing("storages")}
	}
	for _, n := range wait.All(j.states, 64, read) {
		byHost[n.host] = n
	}
	return byHost
}

const storagesUnchecked = "the node's storages could not be checked for the join: "

// checkInheritance names the storages, guests and Ceph daemons that the cluster expects on a joining node, and that
// the node lacks.
func (j *joining) checkInheritance(ctx context.Context, t module.Target, steps []joinStep) (refusals module.Refusals) {
	if len(t.Cluster().Nodes) < 2 {
		return nil
	}
	byHost := j.readInheritances(ctx, t)
	steps = slices.DeleteFunc(slices.Clone(steps), func(s joinStep) bool {
		return !s.fromScratch() && s.phase != pve.PhaseAdded && s.phase != pve.PhaseDeadlock
	})
	if len(steps) == 0 {
		return nil
	}
	source := byHost[cmp.Or(j.created, firstMember(j.states, j.cluster))]
	if source.unread != "" {
		t.Warn(source.host, storagesUnchecked+source.unread)
	}
	cluster := source.answers
	members := pve.MembersOf(j.states, j.cluster)
	storages := plannedStorages(storage.ParseStorages(cluster.Text("storages")), j.earlier)
	var joiners []inheritance
	for _, step := range steps {
		if step.fromScratch() {
			refusals = append(refusals, j.checkKeys(byHost[step.host], source)...)
		}
		past := pastOf(step.host, pve.GuestIDsOn(step.host, members), storages, cluster)
		for _, text := range past.guestWarnings() {
			t.Warn(step.host, text)
		}
		// A join that has cost the cluster its quorum must be finished first, and a recovery restores what it can.
		canWait := step.phase != pve.PhaseDeadlock && !depends.InRecovery(t)
		if r := past.cephRefusal(); r != nil && past.inCephConf && canWait {
			refusals = append(refusals, r)
		} else if r != nil {
			t.Warn(step.host, r.Saw+"; "+r.Fix)
		}
		if own := byHost[step.host]; own.unread != "" {
			t.Warn(step.host, storagesUnchecked+own.unread)
		} else {
			joiners = append(joiners, own)
		}
	}
	nodes := lists.SortedSet(pve.NewestConf(members).Names(), j.earlier.Members(), j.joiners)
	warnOfStorages(t, storages, joiners, nodes)
	return refusals
}
