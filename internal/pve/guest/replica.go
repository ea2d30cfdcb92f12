package guest

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/cron"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/storage"
)

// ReplicaState says whether a replica can be relied on.
type ReplicaState string

// The states of a Replica.
const (
	Current    ReplicaState = "current"
	Overdue    ReplicaState = "overdue"
	Failing    ReplicaState = "failing"
	Incomplete ReplicaState = "incomplete"
	// Old is the state of a replica that keeps its schedule, but is not recent enough for a container's migration.
	Old ReplicaState = "old"
	// Unseen is the state of a replica whose node was not read.
	Unseen ReplicaState = "unknown"
)

const (
	// syncGrace is how late a sync may be. A node runs its jobs one after another.
	syncGrace = 30 * time.Minute
	// bootSettles is how long after its boot a node may still refuse a sync.
	bootSettles = 3 * time.Minute
)

// Replica is the copy of a guest's disks on another node.
type Replica struct {
	Job   Job
	State ReplicaState
	// Why explains a state other than Current.
	Why string
	// Taken is the time of the oldest disk that the node has, and Age the time since then.
	Taken time.Time
	Age   time.Duration
	// Lacks is a disk that the node does not have. A failing replica may lack one too.
	Lacks string
	// Passing means that only the first sync, or a retry after a reboot, is outstanding.
	Passing bool
	// Problem names the replica for an acceptance.
	Problem checks.Problem
}

// String names the job and the state of its replica.
func (r Replica) String() string {
	return fmt.Sprintf("the replica of replication job %s is %s: %s", r.Job.ID, r.State, r.Why)
}

// JobTo finds the job that replicates a guest to a node. A job turns round when the guest is on its target.
func (g Guest) JobTo(node string) (Job, bool) {
	return lists.Find(g.Jobs, func(j Job) bool { return j.Target == node || (j.Target == g.Node && j.Source == node) })
}

// Dataset is the ZFS dataset of a volume that replication copies, or "".
func (v Volume) Dataset(storages []config.Section) string {
	s, _ := config.FindSection(storages, v.Storage)
	if s.Type != "zfspool" || !v.Replicate || v.CDROM {
		return ""
	}
	return s.Values["pool"] + "/" + v.Name()
}

// JudgeReplica judges a guest's replica on a node by the snapshots there, since a job's state also outlives the replica.
// nodes has what is known of that node and of the guest's own.
func JudgeReplica(g Guest, node string, storages []config.Section, nodes map[string]storage.Replicas) Replica {
	source, target := nodes[g.Node], nodes[node]
	r := Replica{State: Current, Problem: checks.Problem{Check: "replication", Node: g.Node, Subject: strconv.Itoa(g.ID)}}
	r.Job, _ = g.JobTo(node)
	for _, v := range g.Volumes {
		dataset := v.Dataset(storages)
		switch at := target.Taken[dataset]; {
		case dataset == "":
		case at.IsZero():
			r.Lacks = v.File
		case r.Taken.IsZero() || at.Before(r.Taken):
			r.Taken, r.Age = at, max(0, target.Now.Sub(at))
		}
	}
	sync := source.Syncs[g.ID][node]
	late := isLate(r, sync, cmp.Or(source.Now, target.Now))
	switch {
	case target.Now.IsZero():
		r.State, r.Why, r.Lacks = Unseen, "the snapshots on "+node+" could not be listed", ""
	case sync.Failures > 0:
		r.State, r.Why = Failing, fmt.Sprintf("the sync to %s has failed %d times: %s", node, sync.Failures, sync.Error)
		booted := slices.MaxFunc([]time.Time{source.Booted, target.Booted}, time.Time.Compare)
		if strings.Contains(sync.Error, "exit code 255") && !strings.Contains(sync.Error, "pvesm export") { // ssh did not get through
			booted = booted.Add(bootSettles)
		}
		r.Passing = !late && sync.LastTry < booted.Unix()
	case r.Lacks != "":
		r.State, r.Why = Incomplete, node+" lacks "+r.Lacks
		r.Passing = sync.LastSync == 0 && !r.Job.Disabled
	case late:
		r.State, r.Why = Overdue, fmt.Sprintf("%s has missed a sync of the schedule %q", node, r.Job.Schedule)
	}
	return r
}

// isLate reports whether the sync after the one that made a replica should have ended by now.
func isLate(r Replica, sync storage.Sync, now time.Time) bool {
	times, err := cron.ParseSyntax(r.Job.Schedule)
	if err != nil || r.Taken.IsZero() {
		return false
	}
	due := times.Next(r.Taken.In(now.Location()))
	return !due.IsZero() && now.Sub(due) > syncGrace+time.Duration(sync.Duration)*time.Second
}
