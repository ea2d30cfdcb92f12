package gates

import (
	"errors"
	"fmt"
	"maps"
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

// WellChecks are all of them.
var WellChecks = slices.Concat(
	[]string{WellAnswers, WellPmxcfs, WellMember, WellLinks, WellServices, WellLRM, WellNetwork, WellStorages},
	[]string{WellClock, WellUnits, WellPackages, WellCeph, WellOSDs, WellPGs},
	health.LocalChecks(),
)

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

// Well judges whether a node is a whole member of its cluster. Each check is a verdict, open or closed. One that finds only what was wrong before
// stays closed, with that as its override.
func Well(f Facts, o WellOptions) []Verdict {
	verdicts := Decide(f.Node, o.Policy, wellVerdicts(f, o)...)
	local := Decide(f.Node, o.Policy, localVerdicts(f, o.Before)...)
	o.Before = Baseline{}
	for _, old := range Decide(f.Node, o.Policy, wellVerdicts(f, o)...) {
		if old.OK || old.Gate == WellStorages || slices.ContainsFunc(verdicts, old.repeats) {
			continue
		}
		if old.Stops() {
			old = overridden(old, "already present before the drain")
		}
		verdicts = append(slices.DeleteFunc(verdicts, func(v Verdict) bool { return v.OK && v.Gate == old.Gate }), old)
	}
	slices.SortStableFunc(verdicts, func(a, b Verdict) int {
		return slices.Index(WellChecks, a.Gate) - slices.Index(WellChecks, b.Gate)
	})
	return withUnread(append(verdicts, local...), well{f, o}.self(), o.Policy)
}

// localVerdicts has one for each finding that status has of the node's disks, paths, bonds, shares and sshd.
func localVerdicts(f Facts, before Baseline) (verdicts []Verdict) {
	const want = "no severe problem, and no new problem since the drain"
	stopping, tolerated := health.LocalOf(f.Node, f.Own).Since(before.local)
	for _, found := range stopping {
		v := closed(found.Check, found.Saw, want, found.Look, found.Remedy).about(found.Problem())
		v.Lasting = found.Check == WellReloads // Nothing repeats a reload.
		verdicts = append(verdicts, v)
	}
	for _, found := range tolerated {
		v := closed(found.Check, found.Saw, want, found.Look, found.Remedy).about(found.Problem())
		verdicts = append(verdicts, overridden(v, NotNew))
	}
	return verdicts
}

// NotNew is the override of a finding that does not count against a node.
const NotNew = "may have existed before the drain"

func wellVerdicts(f Facts, o WellOptions) []Verdict {
	if f.Err != nil {
		return []Verdict{closed(WellAnswers, f.Err.Error(), "a response from the node", "ssh "+f.Node, "")}
	}
	w := well{f, o}
	pmxcfs := checks.Problem{Check: "pmxcfs", Node: f.Node}
	var out []Verdict
	if f.clustered() && f.conf() == nil {
		out = append(out, closed(WellPmxcfs, "no node has a corosync.conf that can be read", "/etc/pve mounted and writable", "stat /etc/pve/local", ""))
	} else if f.clustered() {
		lrm := pve.ForeseenIfOff(pve.LRMProblem(f.Node), w.self(), "pve-ha-lrm")
		out = append(out, w.pmxcfs().about(pmxcfs), w.membership(), w.links(), w.lrm().about(lrm))
	} else if f.Proxmox {
		out = append(out, w.pmxcfs().about(pmxcfs))
	}
	if f.Proxmox {
		out = append(out, w.services(), w.storages())
	}
	out = append(out, w.network(), w.clock(), w.units(), w.packages())
	if f.Ceph != nil {
		out = append(out, w.ceph()...)
	}
	return out
}

type well struct {
	f Facts
	o WellOptions
}

// self is the node's own state.
func (w well) self() pve.NodeState {
	for _, s := range w.f.States {
		if s.Host == w.f.Node {
			return s
		}
	}
	return pve.NodeState{Host: w.f.Node}
}

// others are the nodes that can be asked about the node: all but those under way, and those that do not answer anyway.
func (w well) others() []pve.NodeState {
	return slices.DeleteFunc(w.f.witnesses(Options{Away: w.o.Away}), func(s pve.NodeState) bool { return s.Err != nil })
}

func (w well) pmxcfs() Verdict {
	const want, look = "/etc/pve mounted and writable", "stat /etc/pve/local; journalctl -u pve-cluster"
	s := w.self()
	switch {
	case !s.Mounted:
		return closed(WellPmxcfs, "/etc/pve is not mounted", want, look, "")
	case !s.Writable:
		return closed(WellPmxcfs, "/etc/pve is mounted but not writable: the node is not quorate", want, look, "")
	}
	return open(WellPmxcfs, "mounted and writable", want)
}

// membership wants the node online for all others, and everybody with the same configuration and votes.
func (w well) membership() Verdict {
	const want, look = "the node seen as online by all other nodes, with the same configuration and votes", "cat /etc/pve/.members; corosync-quorumtool -s"
	name, self, others := w.f.own(), w.self(), w.others()
	var bad []string
	var all faults
	for _, gone := range w.f.down(Options{Away: w.o.Away}) {
		if !slices.Contains(w.f.namesIn(w.o.Away), gone) {
			all.add(w.f.Absent(w.o.Away)[gone], gone+" is down")
		}
	}
	for _, s := range others {
		switch {
		case !s.Members.Online(name):
			bad = append(bad, s.Host+" does not see the node online")
		case s.Conf == nil || self.Conf == nil || s.Conf.Version != self.Conf.Version || s.ConfSum != self.ConfSum:
			bad = append(bad, s.Host+" has a different corosync.conf")
		}
	}
	for _, f := range self.MembershipFindings(self.Conf, lists.Map(others, nameOf)) {
		if f.Check != pve.CheckQuorum { // the votes are compared below
			bad = append(bad, f.Saw)
		}
	}
	if why := w.f.disagreement(append(slices.Clone(others), self)); why != "" && len(bad) == 0 {
		bad = append(bad, why)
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
	s := w.self()
	services := pve.ExpectedServices(w.f.conf())
	if stopped(s.Units["pve-ha-lrm"]) && stopped(s.Units["pve-ha-crm"]) { // only they start it, and need it
		services = lists.Without(services, "watchdog-mux")
	}
	bad := faultsOf(s.ServiceFindings(lists.Without(services, w.o.Before.items[WellServices]...)))
	return bad.verdict(WellServices, strings.Join(services, ", "), "all services of Proxmox VE active", "", "")
}

// lrmLimit is the age from which an LRM counts as dead: it writes every ten seconds (reference §5.4).
const lrmLimit = 30 * time.Second

func (w well) lrm() Verdict {
	const want, look = "a current status from the node's HA agent (LRM)", "ha-manager status; systemctl status pve-ha-lrm"
	if w.f.HA == nil {
		return closed(WellLRM, "no other quorate node could report the HA agent's status", want, look, "")
	}
	if w.o.Before.had(WellServices, "pve-ha-lrm") && !w.self().Units["pve-ha-lrm"].Running() {
		return open(WellLRM, "the HA agent is turned off", want)
	}
	lrm, known := w.f.HA.LRMs[w.f.own()]
	if !known {
		return closed(WellLRM, "the HA agent has not written a status", want, look, "")
	}
	if why := silence(w.f.age(w.f.own(), lrm.Time), lrmLimit); why != "" {
		return closed(WellLRM, "the HA agent "+why, want, look, "")
	}
	return open(WellLRM, fmt.Sprintf("%s (%s)", lrm.State, lrm.Mode), want)
}

// network looks for interfaces that the configuration brings up and that are not there: a card that got another name.
func (w well) network() Verdict {
	const want, look = "every interface of /etc/network/interfaces present", "ip link; cat /etc/network/interfaces"
	text, why := w.f.Own.Get("well_network").Found()
	if why != "" {
		return closed(WellNetwork, "the interfaces cannot be read: "+why, want, look, "")
	}
	wanted, missing, there := interfacesOf(text)
	missing = slices.DeleteFunc(missing, func(name string) bool { return w.o.Before.had(WellNetwork, name) })
	var bad faults
	for _, name := range missing {
		saw := "missing: " + name + "; there: " + strings.Join(slices.Sorted(maps.Keys(there)), ", ")
		bad.add(checks.Problem{Check: "network", Node: w.f.Node, Subject: name}, saw)
	}
	return bad.verdict(WellNetwork, fmt.Sprintf("all %d interfaces are present", len(wanted)), want, look, "check whether a network card was renamed: pve-network-interface-pinning")
}

// interfacesOf reads the output of networkScript.
func interfacesOf(text []byte) (wanted, missing []string, there map[string]bool) {
	there = map[string]bool{"lo": true}
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSpace(line)
		if names, ok := strings.CutPrefix(line, "auto "); ok {
			wanted = append(wanted, strings.Fields(names)...)
		} else if name, _, ok := strings.Cut(line, ":"); ok && !strings.Contains(name, " ") {
			there[name] = true
		}
	}
	for _, name := range wanted {
		base, _, _ := strings.Cut(name, ":") // an alias
		if !there[base] {
			missing = append(missing, name)
		}
	}
	return wanted, missing, there
}

func (w well) storages() Verdict {
	states, err := storageStates(w.f.Own.Get(storagesRead.Name))
	found := health.LocalOf(w.f.Node, w.f.Own).UnusableStorages(states, err)
	for i, f := range found {
		if isFolder(states, f.Subject) { // it may have been mounted by hand
			found[i].Fault = pve.Foreseen(f.Fault, "storage:"+f.Subject)
		}
	}
	active := lists.Filter(states, func(s storage.State) bool { return s.Status == "active" })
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
	s := w.self()
	switch {
	case s.NotUnderstood.Has("time"): // that is a problem of its own
		return open(WellClock, "unknown", want)
	case s.Tracking == nil && !s.Units["chrony"].Installed():
		return open(WellClock, "unknown: chrony is not installed", want)
	case s.Tracking == nil && w.o.Before.chronyOff(), s.Tracking != nil && !s.Tracking.Synced && w.o.Before.unsynced():
		return open(WellClock, "the clock is not synchronised", want)
	case s.Tracking == nil:
		silent := pve.ForeseenIfOff(pve.TimeProblem(s.Host, 0), s, "chrony")
		return closed(WellClock, "chrony is not responding", want, "chronyc tracking", "").about(silent)
	}
	bad := faultsOf(s.ClockFindings(w.o.Before.offsetLimit(w.o.MaxOffset)))
	return bad.verdict(WellClock, humanize.Span(s.Tracking.Offset.Round(time.Microsecond))+" off", want, "", "")
}

func (w well) units() Verdict {
	const want = "no failed units except the allowed ones"
	text, why := w.f.Own.Get("well_failed").Found()
	if why != "" {
		return closed(WellUnits, "the failed units cannot be read: "+why, want, "systemctl --failed", "")
	}
	failed := slices.DeleteFunc(failedUnits(text), func(unit string) bool {
		return w.o.Before.had(WellUnits, unit) || w.importedAnyway(unit) || w.isOfDownOSD(unit)
	})
	var bad faults
	for _, unit := range failed {
		bad.add(pve.UnitProblem(w.f.Node, unit), "failed: "+unit)
	}
	return bad.verdict(WellUnits, "no unit has failed", want, "systemctl status "+strings.Join(failed, " "), "repair the unit")
}

func (w well) packages() Verdict {
	const want, look = "no unfinished installation", major.UnfinishedLook
	u, err := major.ParseUnfinished(w.f.Own.Get(major.UnfinishedRead.Name))
	if err != nil {
		return closed(WellPackages, err.Error(), want, look, "")
	}
	if u = w.o.Before.Since(u); u.String() != "" {
		return closed(WellPackages, u.String(), want, look, u.Remedy()).about(checks.Problem{Check: "packages", Node: w.f.Node})
	}
	return open(WellPackages, "all installations are complete", want)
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
		switch o, ok := w.f.Ceph.Map.OSD(id); {
		case !ok:
			bad.add(ceph.OSDProblem(id), fmt.Sprintf("osd.%d is missing from the OSD map", id))
		case !o.In && w.o.Before.osdOut(id), w.awaitsRepair(o):
		case !o.Up:
			state, _ := ceph.StateOfOSD(w.f.Own, id)
			d := o.Diagnose(w.f.Node, state)
			bad = append(bad, fault{problem: ceph.OSDProblem(id), saw: d.Saw, look: d.Look, fix: d.Fix, lasting: state.Dead()})
		case !o.In:
			bad.add(ceph.OSDProblem(id), fmt.Sprintf("osd.%d is out", id)).fix = fmt.Sprintf("ceph osd in %d", id)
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
		if bad[0].problem.RepairOn != "" && !slices.ContainsFunc(w.f.Ceph.Map.OSDs, isNewLoss) {
			return open(WellPGs, s.Clean()+", as expected without the OSDs that were already down", want)
		}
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
