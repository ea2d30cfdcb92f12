package gates

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/internal/pve/major"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// The checks of a node that has come back, in the order in which they are made (reference §7.5).
const (
	WellAnswers  = "answers"
	WellPmxcfs   = "pmxcfs"
	WellMember   = "membership"
	WellLinks    = "links"
	WellServices = "services"
	WellLRM      = "lrm"
	WellNetwork  = "network"
	WellStorages = "storages"
	WellClock    = "clock"
	WellUnits    = "units"
	WellPackages = "packages"
	WellCeph     = "ceph"
	WellOSDs     = "osds"
	WellPGs      = "pgs"
)

// WellReloads is one of health.LocalChecks.
const WellReloads = "reloads"

// WellOptions say what a node must be like.
type WellOptions struct {
	// Away are the other nodes that are under way: they need not see the node, and their OSDs explain what is not clean.
	Away []string
	// Policy says which problems do not count.
	Policy    checks.Policy
	MaxOffset time.Duration
	// Before is what was wrong with the node before it was drained.
	Before Baseline
	// AfterManualWork says that the node need not bring back the OSDs that were down before. A new disk gets its OSD later.
	AfterManualWork bool
}

// harmlessUnits fail on many hosts and say nothing about a node.
var harmlessUnits = []string{
	"apt-daily*.service", "e2scrub*", "fstrim.service", "logrotate.service", "man-db.service", "pve-daily-update.service", "smartmontools.service", "*-wait-online.service",
	"dpkg-db-backup.service", "fwupd-refresh.service", "motd-news.service", "systemd-udev-settle.service",
	"session-*.scope", "user@*.service",
	"pxrun-schedule-*.service", // a tick fails while its node has no quorum, as after each boot
}

// networkScript names the interfaces that are to be brought up at the start, and those that are there.
const networkScript = `sh -c 'for f in /etc/network/interfaces /etc/network/interfaces.d/*; do [ -f "$f" ] && sed -n "s/^[[:space:]]*auto[[:space:]]*/auto /p" "$f"; done; cat /proc/net/dev'`

// WellReads are the reads of the node itself that Well needs.
func WellReads() []frame.Read {
	return slices.Concat(systemReads(), health.LocalReads(), []frame.Read{ceph.OSDStatesRead, storagesRead})
}

// storagesRead also activates the storages, as guests that come back need them. It comes last, since it may hang.
var storagesRead = frame.Read{
	Name: "well_storages", Seconds: 30, Pmxcfs: true,
	Command: `sh -c '` + frame.Present + `if present /etc/pve/storage.cfg; then exec pvesm status; fi'`,
}

func systemReads() []frame.Read {
	reads := slices.DeleteFunc(pve.NodeReads(), func(r frame.Read) bool { return !slices.Contains([]string{"units", "time"}, r.Name) })
	return append(reads,
		frame.Read{Name: "well_failed", Seconds: readSeconds, Command: health.FailedUnitsCommand},
		major.UnfinishedRead,
		frame.Read{Name: "well_network", Seconds: readSeconds, Command: networkScript},
	)
}

// Well judges whether a node is a whole member of its cluster. Each check is a verdict, open or closed. A fault that the node had
// before its drain closes its check too, but with an override.
func Well(f Facts, o WellOptions) []Verdict {
	all := append(well{f, o}.verdicts(), localVerdicts(f, o.Before)...)
	return withUnread(Decide(f.Node, o.Policy, all...), f.ownState(), o.Policy)
}

// localVerdicts has one for each finding that status has of the node's disks, paths, bonds, shares and sshd.
func localVerdicts(f Facts, before Baseline) (verdicts []Verdict) {
	const want = "no severe problem, and no new problem since the drain"
	stopping, tolerated := health.LocalOf(f.Node, f.Own).Since(before.local)
	for _, found := range stopping {
		v := closedBy(found, want)
		v.Lasting = found.Check == WellReloads // Nothing repeats a reload.
		verdicts = append(verdicts, v)
	}
	for _, found := range tolerated {
		verdicts = append(verdicts, overridden(closedBy(found, want), NotNew))
	}
	return verdicts
}

// NotNew is the override of a finding that does not count against a node.
const NotNew = "may have existed before the drain"

func (w well) verdicts() (out []Verdict) {
	f := w.f
	if f.Err != nil {
		return []Verdict{closed(WellAnswers, f.Err.Error(), "a response from the node", "ssh "+f.Node, "")}
	}
	switch {
	case f.clustered() && f.conf() == nil:
		out = append(out, closed(WellPmxcfs, "no node has a corosync.conf that can be read", "/etc/pve mounted and writable", "stat /etc/pve/local", ""))
	case f.clustered():
		out = append(out, w.pmxcfs(), w.membership(), w.links())
	case f.Proxmox:
		out = append(out, w.pmxcfs())
	}
	if f.Proxmox {
		out = append(out, w.services())
	}
	if f.clustered() && f.conf() != nil {
		out = append(out, w.lrm())
	}
	out = append(out, w.network())
	if f.Proxmox {
		out = append(out, w.storages())
	}
	out = append(out, w.clock(), w.units(), w.packages())
	if f.Ceph != nil {
		out = append(out, w.ceph()...)
	}
	return out
}

type well struct {
	f Facts
	o WellOptions
}

// others are the nodes that can be asked about the node.
func (w well) others() []pve.NodeState { return w.f.answering(Options{Away: w.o.Away}) }

func (w well) pmxcfs() Verdict {
	return faultsOf(w.f.ownState().PmxcfsFindings()).verdict(WellPmxcfs, "mounted and writable", "/etc/pve mounted and writable", "", "")
}

// membership wants the node online for all others, and everybody with the same configuration and votes.
func (w well) membership() Verdict {
	const want, look = "the node seen as online by all other nodes, with the same configuration and votes", "cat /etc/pve/.members; corosync-quorumtool -s"
	self, others := w.f.ownState(), w.others()
	nodes := append(slices.Clone(others), self)
	var all faults
	for _, gone := range lists.Without(w.f.down(Options{Away: w.o.Away}), w.f.namesIn(w.o.Away)...) {
		all.add(w.f.Absent(w.o.Away)[gone], gone+" is down")
	}
	conf := pve.NewestConf(nodes)
	bad := self.Lacks(conf, lists.Map(others, pve.NodeState.Name)...)
	for _, s := range others {
		s.ConfsEqual = true // another node's local copy does not count against this node
		bad = append(bad, s.Lacks(conf, self.Name())...)
	}
	switch why := w.f.disagreement(nodes); {
	case len(bad) > 0:
	case why != "":
		bad = append(bad, why)
	case slices.ContainsFunc(others, func(s pve.NodeState) bool { return s.ConfSum != self.ConfSum }):
		bad = append(bad, "the nodes have different files corosync.conf of the same version")
	}
	if len(others) == 0 && !w.f.besideSpare() {
		bad = append(bad, "no other node can be queried")
	}
	if len(bad) > 0 {
		all.add(pve.MembershipProblem(w.f.Node), strings.Join(bad, ", "))
	}
	if len(all) > 0 {
		return all.closing(WellMember, want, look, "")
	}
	return open(WellMember, fmt.Sprintf("%d nodes agree, configuration version %d", len(others)+1, self.Conf.Version), want)
}

func (w well) services() Verdict {
	s := w.f.ownState()
	services := pve.ExpectedServices(w.f.conf())
	if stopped(s.Units["pve-ha-lrm"]) && stopped(s.Units["pve-ha-crm"]) { // only they start it, and need it
		services = lists.Without(services, "watchdog-mux")
	}
	bad := faultsOf(s.ServiceFindings(services)).since(w.o.Before.stoppedServices(s.Host, optionalServices...))
	return bad.verdict(WellServices, strings.Join(services, ", "), "all services of Proxmox VE active", "", "")
}

func (w well) lrm() Verdict {
	const want, look = "a current status from the node's HA agent (LRM)", "ha-manager status; systemctl status pve-ha-lrm"
	const unit = "pve-ha-lrm"
	problem := pve.ForeseenIfOff(pve.LRMProblem(w.f.Node), w.f.ownState(), unit)
	if w.f.HA == nil {
		return closed(WellLRM, "no other quorate node could report the HA agent's status", want, look, "").about(problem)
	}
	lrm := w.f.HA.LRMs[w.f.own()]
	var bad faults
	if why := ha.Silence(lrm.Time, w.f.clockOf(w.f.own()), ha.WritesWithin); why != "" {
		bad.add(problem, "the HA agent "+why).old = stopped(w.o.Before.state.Units[unit]) && !w.f.ownState().Units[unit].Running()
	}
	return bad.verdict(WellLRM, fmt.Sprintf("%s (%s)", lrm.State, lrm.Mode), want, look, "")
}

func (w well) network() Verdict {
	const want, look = "every interface of /etc/network/interfaces present", "ip link; cat /etc/network/interfaces"
	text, why := w.f.Own.Get("well_network").Found()
	if why != "" {
		return closed(WellNetwork, "the interfaces cannot be read: "+why, want, look, "")
	}
	missing, wanted := missingInterfaces(w.f.Node, text)
	before, _ := missingInterfaces(w.f.Node, w.o.Before.network)
	return faultsOf(missing).since(before).verdict(WellNetwork, fmt.Sprintf("all %d interfaces are present", wanted), want, look,
		"check whether a network card was renamed: pve-network-interface-pinning")
}

// missingInterfaces reads the output of networkScript. It finds the interfaces that the configuration brings up and that are not
// there, such as a card that got another name, and counts all that the configuration brings up.
func missingInterfaces(node string, text []byte) (missing []pve.Finding, count int) {
	var wanted []string
	there := []string{"lo"}
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSpace(line)
		if names, ok := strings.CutPrefix(line, "auto "); ok {
			wanted = append(wanted, strings.Fields(names)...)
		} else if name, _, ok := strings.Cut(line, ":"); ok && !strings.Contains(name, " ") {
			there = append(there, name)
		}
	}
	for _, name := range wanted {
		if base, _, _ := strings.Cut(name, ":"); !slices.Contains(there, base) { // the name may be an alias
			saw := name + " is missing (present: " + strings.Join(lists.SortedSet(there), ", ") + ")"
			missing = append(missing, pve.Finding{Node: node, Check: "network", Subject: name, Saw: saw})
		}
	}
	return missing, len(wanted)
}

func (w well) storages() Verdict {
	states, err := storageStates(w.f.Own.Get(storagesRead.Name))
	found := health.LocalOf(w.f.Node, w.f.Own).UnusableStorages(states, err)
	for i, f := range found {
		if isFolder(states, f.Subject) { // it may have been mounted by hand
			found[i].Fault = pve.Foreseen(f.Fault, "storage:"+f.Subject)
		}
	}
	active := lists.Filter(states, storage.State.IsActive)
	return faultsOf(found).verdict(WellStorages, fmt.Sprintf("%d storages are active", len(active)), "every storage of the node active", "", "")
}

// storageStates parses the answer to storagesRead.
func storageStates(a frame.Answer) ([]storage.State, error) {
	if a.Hung() {
		return nil, &transport.TimeoutError{}
	}
	if states := storage.ParseStatus(a.Text); a.RC == 0 && len(states) > 0 {
		return states, nil
	}
	said := strings.Split(strings.TrimSpace(string(a.Text)), "\n")
	return nil, errors.New("pvesm status: " + said[len(said)-1])
}

func (w well) clock() Verdict {
	want := "a clock in sync, no more than " + humanize.Span(w.o.MaxOffset) + " off"
	s, before := w.f.ownState(), w.o.Before
	var bad faults
	switch {
	case s.NotUnderstood.Has("time"): // that is a problem of its own
		return open(WellClock, "unknown", want)
	case s.Tracking == nil && !s.Units["chrony"].Installed():
		return open(WellClock, "unknown: chrony is not installed", want)
	case s.Tracking == nil:
		bad.add(pve.ForeseenIfOff(pve.TimeProblem(s.Host, 0), s, "chrony"), "chrony is not responding").old = before.chronyOff()
		return bad.closing(WellClock, want, "chronyc tracking", "")
	}
	if bad = faultsOf(s.ClockFindings(w.o.MaxOffset)); len(bad) > 0 {
		bad[0].old = !s.Tracking.Synced && before.unsynced() || len(s.ClockFindings(before.offsetLimit(w.o.MaxOffset))) == 0
	}
	return bad.verdict(WellClock, humanize.Span(s.Tracking.Offset.Round(time.Microsecond))+" off", want, "", "")
}

func (w well) units() Verdict {
	const want = "no failed units except the allowed ones"
	text, why := w.f.Own.Get("well_failed").Found()
	if why != "" {
		return closed(WellUnits, "the failed units cannot be read: "+why, want, "systemctl --failed", "")
	}
	var bad faults
	for _, unit := range failedUnits(text) {
		if !w.isOfDownOSD(unit) && !w.importedAnyway(unit) {
			f := pve.FailedUnitFinding(w.f.Node, unit)
			bad = append(bad, fault{problem: f.Fault, saw: f.Saw, look: f.Look, fix: f.Remedy, old: slices.Contains(w.o.Before.failedUnits, unit)})
		}
	}
	return bad.verdict(WellUnits, "no unit has failed", want, "", "")
}

func (w well) packages() Verdict {
	const want, look = "no unfinished installation", major.UnfinishedLook
	u, err := major.ParseUnfinished(w.f.Own.Get(major.UnfinishedRead.Name))
	if err != nil {
		return closed(WellPackages, err.Error(), want, look, "")
	}
	var bad faults
	added := w.o.Before.Since(u)
	if saw := cmp.Or(added.String(), u.String()); saw != "" {
		bad.add(checks.Problem{Check: "packages", Node: w.f.Node}, saw).old = added.String() == ""
	}
	return bad.verdict(WellPackages, "all installations are complete", want, look, added.Remedy())
}

// failedUnits reads the list of systemctl, without those that are harmless.
func failedUnits(text []byte) []string {
	return slices.DeleteFunc(health.FailedUnits(string(text)), func(unit string) bool {
		may := func(pattern string) bool {
			ok, _ := path.Match(pattern, unit)
			return ok
		}
		// A container's unit stays failed until that container starts on the node again, which needs the node in service.
		return may("pve-container@*.service") || slices.ContainsFunc(harmlessUnits, may)
	})
}

// ceph looks at the node's monitor, at its OSDs, and at the placement groups of all.
func (w well) ceph() []Verdict {
	const look = "ceph -s; ceph osd tree"
	c := w.f.Ceph
	if c.Silence != "" {
		v := closed(WellCeph, c.Silence, "a response from Ceph", look, "").about(ceph.UnavailableProblem())
		return []Verdict{c.explainSilence(w.f.Node, v)}
	}
	out := []Verdict{open(WellCeph, "monitors in quorum: "+strings.Join(c.Status.QuorumNames, ", "), "the node's monitor in quorum")}
	for _, m := range append([]string{w.f.own()}, w.f.Mons...) {
		if slices.Contains(c.Mons, m) && !c.Status.InQuorum(m) {
			out[0] = closed(WellCeph, "the node's monitor "+m+" is not in quorum", "the node's monitor in quorum", "ceph -s; systemctl status ceph-mon@"+m, "")
			out[0].Fault = ceph.MonProblem(m)
		}
	}
	return append(out, w.osds(), w.pgs())
}

func (w well) osds() Verdict {
	const want, look = "the node's OSDs up and in", "ceph osd tree"
	var bad faults
	own := slices.Clone(w.f.Ceph.OSDs[w.f.own()])
	for _, id := range w.f.OSDs {
		if _, known := w.f.Ceph.Map.OSD(id); known && !slices.Contains(own, id) {
			own = append(own, id) // in a host of the CRUSH map with another name
		}
	}
	for _, id := range own {
		o, ok := w.f.Ceph.Map.OSD(id)
		old := !o.In && w.o.Before.osdOut(id) || w.awaitsRepair(o)
		switch {
		case !ok:
			bad.add(ceph.OSDProblem(id), fmt.Sprintf("osd.%d is missing from the OSD map", id))
		case !o.Up:
			state, _ := ceph.StateOfOSD(w.f.Own, id)
			d := o.Diagnose(w.f.Node, state)
			bad = append(bad, fault{problem: ceph.OSDProblem(id), saw: d.Saw, look: d.Look, fix: d.Fix, lasting: state.Dead(), old: old})
		case !o.In:
			bad = append(bad, fault{problem: ceph.OSDProblem(id), saw: fmt.Sprintf("osd.%d is out", id), fix: fmt.Sprintf("ceph osd in %d", id), old: old})
		}
	}
	return bad.verdict(WellOSDs, fmt.Sprintf("%d OSDs are up and in", len(own)), want, look, "")
}

// pgs wants all placement groups clean; while other nodes are under way, what their OSDs explain does not count.
func (w well) pgs() Verdict {
	const want, look = "all placement groups active and clean", "ceph -s; ceph pg dump_stuck"
	s := w.f.Ceph.Status
	if bad := w.f.outage(Options{Away: w.o.Away}).unclean(s); len(bad) > 0 {
		isNewLoss := func(o ceph.OSD) bool { return !o.Up && !w.awaitsRepair(o) }
		bad[0].old = bad[0].problem.RepairOn != "" && !slices.ContainsFunc(w.f.Ceph.Map.OSDs, isNewLoss)
		bad[0].problem.Repairable = false // by now, a rollback has to have repaired it
		if s.PGs.Degraded > 0 {
			bad[0].saw += fmt.Sprintf("; %d objects are degraded", s.PGs.Degraded)
		}
		return bad.closing(WellPGs, want, look, "")
	}
	if unclean := s.Clean(); unclean != "" {
		return open(WellPGs, unclean+", as expected while nodes are out of service", want)
	}
	return open(WellPGs, fmt.Sprintf("all %d placement groups are active and clean", s.PGs.Total), want)
}
