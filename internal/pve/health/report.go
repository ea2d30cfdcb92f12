package health

import (
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/plan/nodestate"
	"github.com/pxrun/pxrun/internal/plan/readiness"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/failure"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/remote/detach"
)

// Report is the state of a cluster for people and for monitoring.
type Report struct {
	pve.Report
	// Quorum says how many failures the votes bear as they are, and what a QDevice would add.
	Quorum QuorumTable `json:"quorum"`
	Loads  []Load      `json:"loads,omitempty"`
	HA     *HA         `json:"ha,omitempty"`
	Ceph   *Ceph       `json:"ceph,omitempty"`
	Guests Guests      `json:"guests"`
	// CephSilence is the finding that no node has got an answer from Ceph, or nil. Findings may have merged it into its cause.
	CephSilence *pve.Finding `json:"-"`
	// GuestList is sorted by ID.
	GuestList []Guest `json:"-"`
	// OutOfService has the nodes that a run has drained and not released.
	OutOfService map[string]bool `json:"-"`
	// States has the state of each node.
	States nodestate.Nodes `json:"node_states,omitempty"`
	// Unfinished is the newest run that can be resumed after a failure, and has left no temporary change.
	Unfinished string `json:"unfinished_run,omitempty"`
	// Storages are those of storage.cfg.
	Storages []Storage `json:"storages,omitempty"`
	// Stale is the node whose memory HA, storages and guests are told from, because no node that answered is quorate; "" while one is. What it
	// remembers is from before quorum was lost, or of its own part of the cluster.
	Stale string `json:"stale,omitempty"`
	// Jobs are long commands of pxrun whose files lie on nodes, by node.
	Jobs map[string][]detach.Left `json:"jobs,omitempty"`
	// Maintenance is set by those who have read it; Judge leaves it nil.
	Maintenance *Maintenance `json:"upkeep,omitempty"`
	// Declared is set likewise; nil if no comparison with the runbooks is known.
	Declared *Declared `json:"declared,omitempty"`
	// StaleAcceptances are set likewise.
	StaleAcceptances []StaleAcceptance `json:"stale_acceptances,omitempty"`
	// Readiness is set likewise. It has an entry for each upgrade of the cluster.
	Readiness []readiness.Readiness `json:"readiness,omitempty"`
	// Forecast is set likewise. It says what each single failure would cause.
	failure.Forecast

	unseen []blindSpot
	disks  map[int][]string
	states []pve.NodeState
}

// Declared is what was not in effect when each runbook was last compared with the cluster.
type Declared struct {
	Findings []finding.Finding `json:"findings"`
	// Age is that of the oldest comparison with findings, or else of the newest.
	Age time.Duration `json:"age_ns"`
}

// Folded is the report with what follows from something shown under its cause.
func (r Report) Folded() Report {
	r.Findings = pve.WorstFirst(pve.Fold(r.Findings))
	return r
}

// QuorumTable is the arithmetic of votes for now and for what could be.
type QuorumTable struct {
	Rows []QuorumRow `json:"rows"`
}

// QuorumRow is one arrangement of votes.
type QuorumRow struct {
	What     string `json:"what"` // "now", "with all online", "with a QDevice"
	Total    int    `json:"votes"`
	Expected int    `json:"expected"`
	Needed   int    `json:"needed"`
	Bearable int    `json:"bearable_failures"` // -1: no quorum
}

// Load is how busy a node is.
type Load struct {
	Node        string        `json:"node"`
	Uptime      time.Duration `json:"uptime_ns"`
	Load        float64       `json:"load1"`
	CPUs        int           `json:"cpus"`
	MemoryTotal int64         `json:"memory_total_bytes"`
	MemoryFree  int64         `json:"memory_available_bytes"`
	RootTotal   int64         `json:"root_total_bytes"`
	RootUsed    int64         `json:"root_used_bytes"`
	// PendingKernel is the kernel that the next boot takes, if it is another than the running one.
	PendingKernel string `json:"pending_kernel,omitempty"`
	Watchdog      string `json:"watchdog,omitempty"` // what drives it: "Software Watchdog"
}

// HA is what the HA manager does.
type HA struct {
	Master      string         `json:"master,omitempty"`
	Resources   int            `json:"resources"`
	States      map[string]int `json:"states"` // services by their state
	Maintenance []string       `json:"maintenance,omitempty"`
	Disarmed    string         `json:"disarmed,omitempty"`
	// Age is how long ago the HA manager wrote it.
	Age time.Duration `json:"age_ns,omitempty"`
}

// Guests counts guests of the cluster.
type Guests struct {
	Total   int `json:"total"`
	Running int `json:"running"`
	Locked  int `json:"locked"`
}

// Guest is a VM or container, as the cluster last heard of it.
type Guest struct {
	ID   int    `json:"id"`
	Type string `json:"type"` // vm or ct
	Name string `json:"name,omitempty"`
	Node string `json:"node"`
	// Status is template, unknown, or what its node reports, such as running. HA is its state in the HA manager.
	Status string `json:"status"`
	HA     string `json:"ha,omitempty"`
	Lock   string `json:"lock,omitempty"`
	CPUs   int    `json:"cpus,omitempty"`
	Memory int64  `json:"memory_bytes,omitempty"`

	Tags []string `json:"tags,omitempty"`
}

// Storage is one entry of storage.cfg, as the nodes use it.
type Storage struct {
	ID       string   `json:"id"`
	Type     string   `json:"type"`
	Disabled bool     `json:"disabled,omitempty"`
	Missing  []string `json:"missing,omitempty"` // nodes that have said nothing of it for five minutes
	Total    int64    `json:"total_bytes,omitempty"`
	Used     int64    `json:"used_bytes,omitempty"`
	Shared   bool     `json:"-"`
	// Fullest is the node on which the largest share is used.
	Fullest StorageUse `json:"-"`

	// users are the nodes that should report it now.
	users []string
	entry config.Section
}

// Enables reports whether storage.cfg enables a storage on a member.
func (r Report) Enables(member, id string) bool {
	return slices.ContainsFunc(r.Storages, func(s Storage) bool { return s.ID == id && storage.EnabledOn(s.entry, member) })
}

// StorageUse is what a node reports of a storage, in bytes.
type StorageUse struct {
	Node        string
	Total, Used int64
}

// Percent is the share that is used.
func (u StorageUse) Percent() int64 { return 100 * u.Used / max(u.Total, 1) }

// Judge makes the report of a snapshot.
func Judge(s Snapshot, w pve.Wanted) Report {
	states := s.States()
	r := Report{Report: pve.Status(states, w), OutOfService: map[string]bool{}, unseen: s.blindSpots(), states: states}
	members := pve.MembersOf(states, w.Cluster)
	if conf := pve.NewestConf(members); conf != nil {
		r.Quorum = quorumTable(conf, r.Votes)
	}
	work := s.work()
	r.States = s.nodeStates(work)
	r.atWork(work)
	paths := mostPaths(s.Nodes)
	for _, n := range s.Nodes {
		if n.Err == nil {
			r.node(n, work)
			r.Findings = append(r.Findings, Local{node: n, paths: paths}.Findings()...)
		} else if s.Reserved[n.Host] != "" { // it is off for manual work
			r.OutOfService[n.Host] = true
		}
	}
	r.stopped(s.Nodes)
	if s.shared >= 0 {
		source := s.Nodes[s.shared]
		r.stale(source)
		state := ha.Of(source.Hostname, source.answers)
		rrd := readRRD(source)
		r.highAvailability(state, members)
		r.guests(source, state)
		r.unfinishedPatching(source, work)
		r.ceph(source, s)
		rrd.young = s.justStarted()
		if r.Standalone { // it is a member of nothing
			members = states
		}
		r.storages(source, s.Nodes, rrd, members)
		r.deadStorages(source, s.Nodes, rrd)
		r.memory(rrd, s)
		r.statistics(rrd, members)
	} else if r.Formed || r.Standalone {
		r.add(pve.Finding{
			Severity: pve.Critical, Check: "pmxcfs", Saw: "/etc/pve is not available on any reachable node: HA, storages and guests could not be checked",
			Look: "systemctl status pve-cluster", Remedy: "start pve-cluster on a node",
		})
	}
	for _, st := range r.Storages {
		NameDeadStorage(r.Findings, st.entry, st.users)
	}
	for _, n := range s.Nodes {
		r.Findings = pve.WithUnread(r.Findings, n.Host, n.NotUnderstood)
		if len(n.NotUnderstood) > 0 {
			r.noteUnseen("", "") // no accepted problem is known to be gone
		}
	}
	r.Findings = pve.WithCauses(pve.Distinct(r.Findings))
	if s.shared >= 0 {
		r.openIncidents(s)
	}
	r.withholdRollback()
	r.FitRemedies(r.Findings)
	r.Findings = pve.WorstFirst(r.Findings)
	return r
}

// stale says so when what all nodes have alike comes from one that is not quorate.
func (r *Report) stale(source Node) {
	if !r.Formed || source.Writable {
		return
	}
	r.Stale = source.Host
	follows := pve.CauseOf(r.Lost, source.Hostname)
	if !r.Quorate {
		follows = pve.CauseQuorum
	}
	r.add(pve.Finding{
		Severity: pve.Warning, Node: source.Host, Check: "stale", Follows: follows,
		Saw:  "the HA, storage and guest data may be outdated: " + source.Host + " last updated it before quorum was lost",
		Look: "pvecm status", Remedy: "restore quorum and check again",
	})
}

func (r *Report) add(found ...pve.Finding) { r.Findings = append(r.Findings, found...) }

// quorumTable does the arithmetic for now, for all nodes online, and for a QDevice where there is none and one may be had.
func quorumTable(conf *pve.CorosyncConf, votes pve.VoteReport) QuorumTable {
	all := pve.BallotOf(conf, func(string) bool { return true }, true)
	t := QuorumTable{Rows: []QuorumRow{{What: "now", Total: votes.Total, Expected: votes.Expected, Needed: votes.Quorum, Bearable: votes.Bearable}}}
	if votes.Total != all.Total() {
		t.Rows = append(t.Rows, rowOf("with all online", all))
	}
	if conf.Device == nil && len(conf.Nodes)%2 == 0 {
		with := all
		with.Device, with.DeviceOnline = 1, true
		t.Rows = append(t.Rows, rowOf("with a QDevice", with))
	}
	return t
}

func rowOf(what string, b pve.Ballot) QuorumRow {
	return QuorumRow{What: what, Total: b.Total(), Expected: b.Expected(), Needed: b.Quorum(), Bearable: b.Bearable()}
}
