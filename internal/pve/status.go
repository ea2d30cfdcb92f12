package pve

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Severity says how bad a finding is.
type Severity string

// The severities.
const (
	Critical Severity = "critical" // something does not work
	Warning  Severity = "warning"  // something should be mended soon
	Info     Severity = "info"     // worth knowing
)

// Finding is one thing that is not as it should be.
type Finding struct {
	Severity Severity `json:"severity"`
	Node     string   `json:"node,omitempty"`
	Check    string   `json:"check"`
	Saw      string   `json:"saw"`
	Look     string   `json:"look,omitempty"`   // the command that shows it
	Remedy   string   `json:"remedy,omitempty"` // what to do about it
	// Consequences are what follows from it and is no finding of its own any more: see Fold.
	Consequences []string `json:"consequences,omitempty"`

	// Name is that of its problem, and Accepted the reason why it does not count. A report's method Under sets both.
	Name     string `json:"problem,omitempty"`
	Accepted string `json:"accepted,omitempty"`

	// Want is what a refusal for this finding expects.
	Want string `json:"-"`
	// Fault is read through Problem. Without a Check, the finding's own check, node and subject name it.
	Fault checks.Problem `json:"-"`
	// Folded are the problems of its Consequences.
	Folded []checks.Problem `json:"-"`
	// Cause is the name under which others follow from this finding, Follows that of the finding from which this one follows.
	Cause   string `json:"-"`
	Follows string `json:"-"`
	// Brief is what it says as a consequence; empty means Saw.
	Brief string `json:"-"`
	// Subject tells the findings of one check on one node apart, such as by a pool's name. It holds no reading.
	Subject string `json:"-"`
	// Degraded says that redundancy is lost: a disk of a mirror, a path, a member of a bond, a link.
	Degraded bool `json:"-"`
	// Losses are the parts that are lost, or the nodes on which a storage is dead under guests.
	Losses []Loss `json:"-"`
	// Passing says that it usually ends by itself within minutes.
	Passing bool `json:"-"`
	// UpgradeSafe says that an upgrade does not make the state more dangerous, and only warns of it even if it is critical.
	UpgradeSafe bool `json:"-"`
	// Group is the beginning of a line that stands for several findings. Their Subjects are its end.
	Group string `json:"-"`
	// Run is the run that it is about, if any.
	Run string `json:"-"`
}

// Report is the state of a cluster for people and for monitoring.
type Report struct {
	Cluster string `json:"cluster"`
	Formed  bool   `json:"formed"` // the cluster exists
	// Standalone says that the site is one node that is in no cluster. Quorate then says that its /etc/pve is writable.
	Standalone bool         `json:"standalone,omitempty"`
	Quorate    bool         `json:"quorate"`
	Version    int          `json:"config_version,omitempty"`
	Votes      VoteReport   `json:"votes"`
	Nodes      []NodeReport `json:"nodes"`
	Drift      Drift        `json:"drift"`
	// Lost are members that are out of the cluster now.
	Lost []Lost `json:"-"`
	// Findings are sorted by severity, worst first.
	Findings []Finding `json:"findings"`
}

// VoteReport is the arithmetic of the votes.
type VoteReport struct {
	Expected int `json:"expected"`
	Total    int `json:"total"`
	Quorum   int `json:"quorum"`
	// Bearable is how many more nodes may fail, whichever they are; -1 when quorum is lost.
	Bearable int `json:"bearable_failures"`
	// Device is the QDevice's host, "" without one.
	Device       string `json:"qdevice,omitempty"`
	DeviceVotes  int    `json:"qdevice_votes,omitempty"`
	DeviceOnline bool   `json:"qdevice_casting,omitempty"`
}

// NodeReport is one node.
type NodeReport struct {
	Name     string          `json:"name"`
	ID       int             `json:"id,omitempty"`
	Votes    int             `json:"votes"`
	Phase    JoinPhase       `json:"phase"`
	Online   bool            `json:"online"` // by the view of the others
	Quorate  bool            `json:"quorate"`
	PVE      string          `json:"pve,omitempty"`
	Kernel   string          `json:"kernel,omitempty"`
	Version  int             `json:"config_version,omitempty"`
	Services map[string]bool `json:"services,omitempty"` // whether each is running
	Links    []PeerLink      `json:"links,omitempty"`
	Guests   int             `json:"guests"`
	Error    string          `json:"error,omitempty"`
}

// Latencies of a link beyond which Status speaks up: corosync wants less than 5 ms, and 2 ms leave room for load.
const (
	WarnRTT = 2 * time.Millisecond
	FailRTT = 5 * time.Millisecond
)

// Status judges the states of a cluster's nodes, as ReadCluster gives them, against what is wanted.
func Status(states []NodeState, w Wanted) Report {
	r := Report{Cluster: w.Cluster, Votes: VoteReport{Bearable: -1}}
	members := MembersOf(states, w.Cluster)
	r.Formed = len(members) > 0
	witnesses := Witnesses(members)
	for _, s := range states {
		r.Nodes = append(r.Nodes, nodeReport(w.Cluster, s, members, witnesses))
	}
	switch {
	case Standalone(states):
		r.standalone(states[0])
	case r.Formed:
		r.formed(states, members, witnesses, w)
	default:
		r.unformed(states)
	}
	r.Findings = WorstFirst(Distinct(r.Findings))
	return r
}

func (r *Report) formed(states, members, witnesses []NodeState, w Wanted) {
	conf := NewestConf(members)
	r.Version = conf.Version
	r.Drift = CompareMembership(w, conf.Resolved(members...))
	if len(conf.Nodes) > 1 || !members[0].Creating {
		r.Lost = lostOf(states, members, witnesses, conf)
	}
	r.votes(members, witnesses, conf)
	r.membership(states, members, witnesses, conf)
	r.add(VersionFindings(states)...)
	for i, s := range states {
		r.services(s, r.Nodes[i], conf)
		r.staleLinks(s)
		r.add(s.ClockFindings(MaxClockOffset)...)
	}
	r.links(states, conf)
}

func nodeReport(cluster string, s NodeState, members, witnesses []NodeState) NodeReport {
	n := NodeReport{Name: s.Host, PVE: s.Version(), Kernel: s.Kernel, Links: s.Links}
	n.Phase = ClassifyJoin(cluster, s, witnesses).Phase
	if s.Err != nil {
		n.Error = s.Err.Error()
	}
	name := s.Name()
	if c, ok := NewestConf(members).Node(name); ok {
		n.ID, n.Votes = c.ID, c.Votes
	}
	alone := len(NewestConf(members).Names()) < 2
	n.Online = slices.ContainsFunc(witnesses, func(m NodeState) bool {
		// Without quorum every node that runs sees itself, which says nothing of the cluster.
		return m.Members.Online(name) && (m.Writable || m.Hostname != name || alone)
	})
	n.Quorate = s.Conf != nil && s.Writable
	if s.Conf != nil {
		n.Version = s.Conf.Version
	}
	for _, g := range s.Guests {
		if g.Node == name {
			n.Guests++
		}
	}
	for _, unit := range Services {
		// Corosync cannot run before there is a cluster.
		if u := s.Units[unit]; u.Installed() && (unit != "corosync" || n.Phase != PhaseFresh) {
			if n.Services == nil {
				n.Services = map[string]bool{}
			}
			n.Services[unit] = u.Running()
		}
	}
	return n
}

// Name is the node's name in its cluster, or that of the inventory if the node did not answer.
func (s NodeState) Name() string { return cmp.Or(s.Hostname, s.Host) }

func (r *Report) add(found ...Finding) { r.Findings = append(r.Findings, found...) }

// Unknown reports whether nobody can tell if the cluster exists: no node that answered is in it, and some did not answer.
func (r Report) Unknown() bool {
	return !r.Formed && slices.ContainsFunc(r.Nodes, func(n NodeReport) bool { return n.Error != "" })
}

// Standalone reports whether the nodes of a site are a single one that is in no cluster.
func Standalone(states []NodeState) bool {
	return len(states) == 1 && states[0].IsPVE() && ClassifyJoin("", states[0], nil).Phase == PhaseFresh
}

// Single reports whether the nodes of a site are one, in no cluster or in one of its own.
func Single(states []NodeState) bool {
	if len(states) != 1 || states[0].Err != nil || states[0].Unread["conf"] != "" {
		return false
	}
	return states[0].Conf == nil || len(states[0].Conf.Nodes) == 1
}

func (r *Report) standalone(s NodeState) {
	n := &r.Nodes[0]
	r.Standalone, r.Quorate, r.Votes.Bearable, n.Online, n.Quorate = true, s.Writable, 0, true, s.Writable
	r.services(s, *n, nil)
	r.add(s.ClockFindings(MaxClockOffset)...)
}

// unformed reports on nodes none of which is in the wanted cluster.
func (r *Report) unformed(states []NodeState) {
	f := Finding{
		Severity: Info, Check: "membership", Saw: fmt.Sprintf("cluster %q does not exist yet on any of the reachable nodes", r.Cluster),
		Look: "pvecm status", Remedy: "create the cluster with cluster_create and node_join",
	}
	if r.Unknown() {
		f.Severity, f.Saw = Critical, fmt.Sprintf("the state of cluster %q is unknown: no member is reachable", r.Cluster)
		f.Remedy = "check the power, network and SSH service of the unreachable nodes"
	}
	r.add(f)
	r.strays(states, nil)
}

func (r *Report) votes(members, witnesses []NodeState, conf *CorosyncConf) {
	casting := slices.ContainsFunc(witnesses, NodeState.HasDeviceVote)
	b := BallotOf(conf, SeenBy(WithQuorum(members)), casting)
	r.Quorate = anyWritable(members)
	r.Votes = VoteReport{Expected: b.Expected(), Total: b.Total(), Quorum: b.Quorum(), Bearable: b.Bearable(), DeviceVotes: b.Device, DeviceOnline: b.DeviceOnline}
	if !r.Quorate {
		r.Votes.Total = largestPartitionVotes(members, conf)
	}
	if conf.Device != nil {
		r.Votes.Device = conf.Device.Host
	}
	switch {
	case len(conf.Nodes) == 1 && members[0].Creating: // quorum comes when pvecm create ends
	case !r.Quorate:
		r.add(Finding{
			Severity: Critical, Check: "quorum", Cause: CauseQuorum, Fault: NoQuorumProblem(),
			Saw:  "no reachable node is quorate: /etc/pve is read-only, and no guest can be started or migrated",
			Look: "pvecm status", Remedy: "bring offline nodes or their network back; never lower the expected votes while another part of the cluster may be running",
		})
	case r.Votes.Bearable < 1 && len(conf.Nodes) > 1:
		follows := ""
		if all := BallotOf(conf, func(string) bool { return true }, casting); len(r.Lost) > 0 && all.Bearable() > 0 {
			follows = r.Lost[0].cause()
		}
		r.add(Finding{
			Severity: Warning, Check: "quorum", Subject: "margin", Follows: follows,
			Saw:  fmt.Sprintf("%d of %d votes are present and %d are needed: the cluster loses quorum if one more node fails", b.Total(), b.Expected(), b.Quorum()),
			Look: "pvecm status", Remedy: b.Remedy(),
		})
	}
	if conf.Device != nil && !casting {
		r.add(Finding{
			Severity: Warning, Check: "qdevice", Saw: "the QDevice on " + conf.Device.Host + " is not voting",
			Degraded: true, Losses: []Loss{{Part: conf.Device.Host}},
			Look: "corosync-qdevice-tool -s", Remedy: "check that corosync-qnetd runs on the QDevice host, that TCP port 5403 is open " +
				"there, and that corosync-qdevice runs on every node",
		})
	}
	if conf.Device == nil && len(conf.Nodes)%2 == 0 {
		r.add(Finding{
			Severity: Info, Check: "qdevice", Subject: "none",
			Saw:  fmt.Sprintf("%d nodes and no QDevice: if the cluster splits in half, both halves lose quorum", len(conf.Nodes)),
			Look: "pvecm status", Remedy: "add a QDevice or another node",
		})
	}
}

// largestPartitionVotes prefers corosync's own count to the members that pmxcfs lists.
func largestPartitionVotes(members []NodeState, conf *CorosyncConf) (most int) {
	for _, m := range members {
		if m.Quorum != nil {
			most = max(most, m.Quorum.Total)
		} else if m.Units["corosync"].Running() {
			most = max(most, BallotOf(conf, m.Members.Online, false).Total())
		}
	}
	return most
}

func (r *Report) membership(states, members, witnesses []NodeState, conf *CorosyncConf) {
	for _, l := range r.Lost {
		r.add(l.findings(states)...)
	}
	for _, m := range members {
		r.ownView(m, members, conf)
	}
	r.add(r.Drift.Findings()...)
	r.strays(states, witnesses)
	for _, m := range members {
		if len(m.QDeviceNote) > 0 {
			r.add(Finding{
				Severity: Warning, Check: "leftover", Saw: "the QDevice was removed to let nodes join and was not restored", Look: "cat " + QDeviceNote,
				Remedy: "apply the runbook with node_join again", Fault: checks.Problem{Check: "qdevice", Subject: "removed"},
			})
			break
		}
	}
}

// ownView reports what a member lacks. Lost nodes and the lack of quorum have their own findings.
func (r *Report) ownView(m NodeState, members []NodeState, conf *CorosyncConf) {
	var unseen []string
	for _, f := range m.MembershipFindings(conf, m.Peers(members, conf)) {
		switch {
		case f.IsStaleCopy() && m.Joining:
		case f.Check == CheckConfiguration:
			r.add(f)
		case f.Check == CheckMembership && CauseOf(r.Lost, f.Subject) == "":
			unseen = append(unseen, f.Subject)
		}
	}
	if len(unseen) > 0 && !m.Creating {
		r.add(Finding{
			Severity: Critical, Node: m.Host, Check: CheckMembership, Saw: m.Host + " does not see " + strings.Join(unseen, ", ") + " online",
			Look: "cat /etc/pve/.members", Remedy: "check the corosync links of both nodes", Follows: r.withoutQuorum(),
		})
	}
}

// withoutQuorum is the cause of what does not work because nobody is quorate, "" while somebody is.
func (r *Report) withoutQuorum() string {
	if r.Formed && !r.Quorate {
		return CauseQuorum
	}
	return ""
}

// strays reports nodes that could not be read, and those that stand between standalone and member.
func (r *Report) strays(states, witnesses []NodeState) {
	for _, s := range states {
		j := ClassifyJoin(r.Cluster, s, witnesses)
		f := j.Finding(s.Host)
		cause := CauseOf(r.Lost, s.Name())
		switch j.Phase {
		case PhaseMember:
			continue
		case PhaseFresh:
			f.Severity, f.Remedy = Info, "join the node with node_join"
		case PhaseUnknown:
			f.Check = "reachable"
			if e, ok := errors.AsType[*transport.UnreachableError](s.Err); ok && e.Hint != "" {
				f.Remedy = e.Hint
				if e.Phase == "connect" && SeenBy(witnesses)(s.Host) {
					f.Remedy = "do not power off the node, because the cluster sees it online. Check its management network, firewall and sshd"
				}
			}
			if f.Follows = cause; s.Err != nil && cause != "" {
				continue // told with the loss
			}
		case PhaseRunning:
			f.Severity = Info
		case PhaseOffline:
			f.Check, f.Follows, f.Brief = "membership", r.withoutQuorum(), "the reachable nodes have too few votes for quorum"
		default:
		}
		reportedAsLost := cause != "" && f.Fault.Check == CheckMembership
		if !reportedAsLost && (r.Formed || j.Phase != PhaseFresh) {
			r.add(f)
		}
	}
}

// VersionFindings has a finding if the nodes run different versions. Its Subject is "majors" if their major releases differ.
func VersionFindings(states []NodeState) []Finding {
	versions, hosts := map[string]bool{}, map[int][]string{}
	for _, s := range lists.Filter(states, NodeState.IsPVE) {
		versions[s.Version()] = true
		hosts[Major(s.Version())] = append(hosts[Major(s.Version())], s.Host)
	}
	if len(versions) < 2 {
		return nil
	}
	f := Finding{
		Severity: Warning, Check: "release", Saw: "the nodes run different versions of pve-manager",
		Look: "pveversion", Remedy: "upgrade the nodes one after the other to the same version",
	}
	if len(hosts) > 1 {
		each := lists.Map(slices.Sorted(maps.Keys(hosts)), func(major int) string { return fmt.Sprint(major, " on ", strings.Join(hosts[major], ", ")) })
		f.Subject, f.Saw = "majors", "the nodes have different major releases: "+strings.Join(each, "; ")
		f.Remedy = "upgrade the older nodes, in a cluster with the runbook major_upgrade; until then, do not change the cluster's members, corosync.conf or HA groups"
	}
	return []Finding{f}
}

func (r *Report) services(s NodeState, n NodeReport, conf *CorosyncConf) {
	if s.Err != nil || n.Phase == PhaseFresh && !r.Standalone || n.Phase == PhaseRunning { // pvecm restarts services
		return
	}
	for _, f := range s.ServiceFindings(lists.SortedSet(ExpectedServices(conf))) {
		if _, read := s.Units[f.Subject]; read {
			f.Follows = CauseOf(r.Lost, s.Name())
			r.add(f)
		}
	}
}

func (r *Report) staleLinks(s NodeState) {
	if s.ConfsEqual {
		for _, l := range s.StaleLinks(s.Conf) {
			if !slices.Contains(s.Conf.LinkNumbers(), l.Link) {
				continue // it was removed, so nothing is lost
			}
			r.add(Finding{
				Severity: Warning, Node: s.Host, Check: "links", Saw: l.Saw + ", which differs from corosync.conf: the link will be lost when a node reboots",
				Look: "corosync-cfgtool -n; journalctl -u corosync", Remedy: "apply a corosync_link task, which removes the link and adds it again",
				Fault: checks.Problem{Check: "configuration", Node: s.Host, Subject: fmt.Sprint("link", l.Link)},
			})
		}
	}
}

// linkCause is why a link between two nodes is down: one of them is lost, or nobody is quorate.
func (r *Report) linkCause(node, peer string) (cause, brief string) {
	for _, end := range []string{peer, node} {
		if l, ok := lostWith(r.Lost, end); ok {
			return l.cause(), "the corosync links between " + strings.Join(l.Names, ", ") + " and the other nodes are down"
		}
	}
	return r.withoutQuorum(), fmt.Sprintf("the corosync links between %s and %s are down", min(node, peer), max(node, peer))
}

var severityRank = map[Severity]int{Critical: 0, Warning: 1, Info: 2}

// WorstFirst sorts findings by their severity, and otherwise keeps their order.
func WorstFirst(found []Finding) []Finding {
	slices.SortStableFunc(found, func(a, b Finding) int { return severityRank[a.Severity] - severityRank[b.Severity] })
	return found
}

// Healthy reports whether nothing worse than information was found.
func (r Report) Healthy() bool {
	return !slices.ContainsFunc(r.Findings, Finding.Counts)
}

// Counts reports whether a finding is worse than information, and not accepted.
func (f Finding) Counts() bool { return f.Severity != Info && f.Accepted == "" }
