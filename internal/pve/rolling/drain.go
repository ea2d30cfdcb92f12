package rolling

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/guest"
)

// leaving is a guest of a node that is emptied.
type leaving struct {
	i      int // of sim.guests
	plan   Plan
	policy Policy // by which it would move
	// otherwise is what is done when it cannot: Shutdown, Leave, or Refuse.
	otherwise Policy
	to        int // -1: nowhere
	move      guest.Move
	before    earlier // it moved
	fixed     bool    // what keeps it where it is does so wherever it would go
	moves     bool    // it is to move
	stays     bool    // Situation.Stays has it stay
	ha        bool
	named     map[int]Policy // of all guests that have one by their ID
	permanent bool           // Policies.Permanent
	// unstartable is Situation.Unstartable.
	unstartable map[int]module.Diagnosis
}

// earlier is what a move changes of a guest.
type earlier struct {
	at, home int
	moved    bool
	jobs     []guest.Job
}

// drain decides what happens to every guest of some nodes that are emptied at the same time, and moves those that move. The
// nodes must be out.
func (m *sim) drain(nodes []int) []leaving {
	nodes = m.emptied(nodes)
	if len(m.s.Settings) == 0 {
		return m.drainAlike(nodes)
	}
	var all []leaving
	for _, at := range nodes {
		m.adopt(at)
		all = append(all, m.drainAlike([]int{at})...)
	}
	return all
}

// drainAlike drains nodes by the settings in effect.
func (m *sim) drainAlike(nodes []int) []leaving {
	total := 0
	for _, at := range nodes {
		total += len(m.places[at].here)
	}
	all := make([]leaving, 0, total)
	for _, at := range nodes {
		for _, i := range m.places[at].here {
			all = append(all, m.sort(i))
		}
	}
	slices.SortFunc(all, func(a, b leaving) int { return cmp.Compare(a.i, b.i) })
	m.takePeersFromHA(all)
	// The containers that pxrun takes from the HA manager move first, and so change where it sends the others.
	taken := func(l *leaving) bool { return m.guests[l.i].ByHA() }
	m.byUs(all, taken)
	m.byManager(all)
	m.byUs(all, func(l *leaving) bool { return !taken(l) })
	m.stopStaying(all)
	m.keepRunning(all)
	m.noteSimultaneousStops(all)
	return all
}

// sort decides by a guest's state and policy whether it is to move.
func (m *sim) sort(i int) leaving {
	r := &m.guests[i]
	l := leaving{i: i, to: -1, policy: r.policy, otherwise: Refuse, ha: r.ByHA(), named: m.named, plan: Plan{
		ID: r.ID, Kind: r.Kind, Name: r.Name, Guest: r.String(), From: m.places[r.at].name, ByHA: r.ByHA(), Policy: r.policy,
		MemoryBytes: r.Memory, Again: r.moved,
	}, permanent: m.s.Policies.Permanent, unstartable: m.s.Unstartable}
	p := &l.plan
	switch {
	case !r.sure || !m.read(r.at) && !r.Template:
		l.fixed = true
		l.block(Block{
			Gate: UnknownGate, Code: guest.StateUnknown, Saw: "cannot determine whether the guest is running", Want: "a node that reports its state",
			Look: fmt.Sprintf("%s status %d", r.Kind.Tool(), r.ID), Fix: "plan again when " + p.From + " responds",
		})
		return l
	case !r.running && r.Template:
		p.Fate, p.Policy, p.Why = Stays, "", "templates are not migrated"
		return l
	case !r.running:
		p.Fate, p.Policy, p.Why = Stays, "", "the guest is not running"
		if r.ByHA() && r.Managed.State == "started" {
			p.Notes = append(p.Notes, "the HA manager will start the guest and then migrate it")
		}
		return l
	}
	if r.Lock != "" {
		p.Locked = r.Lock
		p.Notes = append(p.Notes, "it is currently locked ("+r.Lock+"): the run will wait until the lock is released")
	}
	if r.transient() {
		p.Notes = append(p.Notes, "an HA operation is in progress ("+r.Managed.Service.State+"): the run will wait until it finishes")
	}
	switch suspended := slices.Contains(m.s.Suspended, r.ID); {
	case m.spared(r):
		m.leave(&l, "the guest does not run an outdated QEMU")
	case r.named && r.policy == Refuse:
		l.fixed = true
		l.block(Block{
			Gate: GuestGate, Saw: "running, and the guest policy is \"block\"",
			Want: "a guest that can leave this node, or is stopped",
			Look: fmt.Sprintf("%s status %d", r.Kind.Tool(), r.ID), Fix: "migrate or stop the guest manually", stayBy: Shutdown,
		})
	case m.single():
		m.alone(&l)
	case suspended && r.policy != Shutdown && r.policy != Leave:
		l.fixed = true
		l.block(Block{
			Gate: HAGate, Saw: "an earlier drain has suspended HA for the guest, and its policy is now " + string(r.policy), Want: "the policy \"shutdown\" or \"leave\"",
			Look: "ha-manager config", Fix: "pxrun release " + p.From + " first", stayBy: Shutdown,
		})
	case (r.named || suspended) && r.policy == Shutdown:
		m.stop(&l, "its policy is shutdown")
	case (r.named || suspended) && r.policy == Leave && !l.ha:
		m.leave(&l, "its policy is leave")
	case r.policy == Leave && l.ha:
		// In maintenance, the HA manager moves what it can: only what cannot move stays.
		l.moves, l.policy, l.otherwise = true, Migrate, Leave
	case m.s.Stays[r.ID] && m.mayStay(r):
		l.stays = true
	default:
		l.moves = true
		switch r.policy {
		case Shutdown, Leave:
			l.policy, l.otherwise = Migrate, r.policy
		case Refuse:
			l.policy = Migrate
		}
	}
	return l
}

// spared reports whether Situation.Only lets a guest stay.
func (m *sim) spared(r *resident) bool { return m.s.Only != nil && (!m.s.Only[r.ID] || r.moved) }

// read reports whether a node itself told which guests run on it. What the cluster has heard may be old.
func (m *sim) read(at int) bool {
	n := m.s.Site.Nodes[m.places[at].name]
	return n != nil && n.Err == nil
}

func (l *leaving) block(b Block) {
	b.Node, b.Guest = l.plan.From, l.plan.Guest
	if b.Gate != SingleGate { // BlocksOf makes one block for all guests of a single node
		b.id = l.plan.ID
	}
	l.advise(&b)
	if failure, fails := l.unstartable[b.id]; fails && b.onlyStays() {
		if len(l.plan.Blocks) > 0 {
			return // the first block has the deciding obstacle
		}
		b.withholdStop(failure)
	}
	l.plan.Fate, l.plan.To = Blocked, ""
	l.plan.Blocks = append(l.plan.Blocks, b)
	if l.plan.Why == "" {
		l.plan.Why = b.Saw
	}
}

// ignoresShutdown reports whether a VM is paused, by a person or by an error.
func (r *resident) ignoresShutdown() bool { return r.Paused() || pve.PausedByError(r.Status) }

// stop has a guest shut down and started again on the same node.
func (m *sim) stop(l *leaving, why string) {
	if m.blockPinned(l) || m.keep(l, Shutdown) {
		return
	}
	r := &m.guests[l.i]
	if r.ignoresShutdown() {
		state, fix := r.Status, "qm resume %[1]d, or hibernate it: qm suspend %[1]d --todisk 1"
		if !r.Paused() { // not every error allows a resume
			state = "paused (" + r.Status + ")"
			fix = "fix the cause, and try qm resume %[1]d. If that fails, restart the VM: qm stop %[1]d && qm start %[1]d"
		}
		l.fixed = true
		l.block(Block{
			Gate: GuestGate, Saw: "it is " + state + ", and cannot be shut down", Want: "a VM that is running or stopped",
			Look: fmt.Sprintf("qm status %d", r.ID), Fix: fmt.Sprintf(fix, r.ID),
			stayBy: Leave,
		})
		return
	}
	if l.ha && r.Managed.Service.State == "error" {
		// No other state than "disabled" can be set (pve-ha-manager 5.2.0, API2/HA/Resources.pm, check_service_state).
		l.fixed = true
		l.block(Block{
			Gate: HAGate, Code: guest.InHAError, Saw: "it cannot be shut down while its HA state is \"error\"", Want: "a service without an error",
			Look: "ha-manager status", Fix: "ha-manager set " + r.SID() + " --state disabled, which stops the guest",
		})
		return
	}
	l.plan.Fate, l.plan.Policy, l.plan.Why = StopsIt, Shutdown, why
	if l.plan.Deferred = m.s.DeferStops; l.plan.Deferred {
		l.plan.Notes = append(l.plan.Notes, "it stops only if the node reboots")
	}
	l.noteSuspension()
}

func (l *leaving) noteSuspension() {
	if l.ha {
		l.plan.Notes = append(l.plan.Notes, "HA is suspended for the guest until the node returns to service")
	}
}

func (m *sim) leave(l *leaving, why string) {
	if m.blockPinned(l) {
		return
	}
	l.plan.Fate, l.plan.Policy, l.plan.Why = Stays, Leave, why
	l.noteSuspension()
	if node := m.places[m.guests[l.i].at].node; node == nil || node.Work.Reboot != No {
		l.plan.Notes = append(l.plan.Notes, "it stops when the node reboots, and starts again if it is set to start at boot")
	}
}

// give puts a guest where it moves to.
func (m *sim) give(l *leaving, to int, move guest.Move, why string) {
	r := &m.guests[l.i]
	l.before = earlier{r.at, r.home, r.moved, r.Jobs}
	l.to, l.move = to, move
	if r.ByHA() || m.s.Apart.Selects(&r.Guest) {
		r.home = r.at // if it returns, then to the node that it leaves
	}
	l.plan.Fate, l.plan.To, l.plan.Way, l.plan.Policy, l.plan.Why = Moves, m.places[to].name, move.Way, l.policy, why
	l.plan.RAMBytes, l.plan.DiskBytes = move.RAM, move.Disk
	speed := m.s.Speeds.each()
	l.plan.Seconds, l.plan.Downtime = move.Duration(speed).Seconds(), move.Downtime(speed).Seconds()
	if space := m.places[to].space; space != nil {
		for _, v := range move.New {
			if _, known := space[v.Storage]; known {
				space[v.Storage] -= v.Size
			}
		}
	}
	for _, n := range move.Notes {
		l.plan.Notes = append(l.plan.Notes, n.Saw)
	}
	m.move(l.i, to)
	m.places[to].armed = m.places[to].armed || r.ByHA()
	r.moved = to != r.home
}

// fall does what is done with a guest that cannot move.
func (m *sim) fall(l *leaving, blocks []Block) {
	sortByWeight(blocks)
	// Memory that is short is no property of the guest: it stops only if that was said of this very guest.
	short := slices.ContainsFunc(blocks, func(b Block) bool { return b.Gate == MemoryGate })
	// The same holds for a guest that may well be able to move.
	short = short || !slices.ContainsFunc(blocks, Block.isCertain)
	r := &m.guests[l.i]
	held := r.policy == Auto && m.isHeld(r)
	if held && r.ByHA() {
		blocks[len(blocks)-1].Saw += "; the policy \"auto\" does not shut down a guest that is under HA"
	}
	switch {
	case held && m.autoMayStop(r):
		m.stop(l, "cannot migrate: "+blocks[0].Saw)
	case !short && m.blockPinned(l):
	case l.otherwise == Shutdown && !short:
		m.stop(l, "cannot migrate: "+blocks[0].Saw)
	case l.otherwise == Leave && !short:
		m.leave(l, "cannot migrate: "+blocks[0].Saw)
	case !short && m.keep(l, Refuse):
	default:
		for _, b := range blocks {
			if b.Code == guest.OlderTarget && m.places[r.at].drained {
				// No other node can be upgraded first while this one is out.
				b.Fix = "stop the guest until " + l.plan.From + " is finished"
				b.offerOnlyShutdown()
			}
			b.temporary = !l.fixed && (len(m.foreign) > 0 || blocks[0].Code == guest.OlderTarget)
			l.block(r.withOffers(b, blocks))
		}
	}
}

// byManager foretells where the HA manager puts its services, in the order in which it looks at them.
func (m *sim) byManager(all []leaving) {
	var services []*leaving
	for k := range all {
		if all[k].ha && all[k].moves {
			services = append(services, &all[k])
		}
	}
	slices.SortFunc(services, func(a, b *leaving) int { return cmp.Compare(m.guests[a.i].SID(), m.guests[b.i].SID()) })
	inForce := m.ha.rules
	defer func() { m.ha.rules = inForce }() // share disables rules for this drain only
	for _, l := range services {
		to, why := m.going(l.i), "it is already migrating there"
		if to < 0 {
			to, why = m.ha.choose(m, l.i, -1)
		}
		if to < 0 {
			m.share(l, Block{
				Gate: HAGate, Saw: "the HA manager has no target for the guest: " + why + "; the guest would stay on the node", Want: "a node that the HA rules allow",
				Look: "ha-manager rules config; ha-manager status", Fix: "change the HA rules", stayBy: Shutdown,
			})
			continue
		}
		if move, blocks := m.judgeHAMove(l, to, m.ha.failback[m.guests[l.i].SID()]); len(blocks) > 0 {
			m.fall(l, blocks)
		} else {
			m.give(l, to, move, why+"; the HA manager decides")
		}
	}
}

// judgeHAMove finds what stands against the HA manager's choice of a target. returns says that the guest will have to migrate back.
func (m *sim) judgeHAMove(l *leaving, to int, returns bool) (move guest.Move, blocks []Block) {
	r, p := &m.guests[l.i], &m.places[to]
	if p.unfit != "" {
		return move, []Block{{Gate: HAGate, Saw: "the HA manager would migrate the guest to " + p.name + ", and " + p.unfit,
			Want: "a node whose state is known", Look: "ha-manager status", unreadTarget: p.isUnreadTarget()}}
	}
	if why := m.goesBackTooFar(r, r.at); why != "" && returns {
		return move, []Block{blockOf(guest.Older(r.Guest,
			"the VM runs the newer QEMU and must be shut down, or the HA manager would migrate it back. "+why))}
	}
	move = m.ask(r, to, l.policy.Options())
	for _, reason := range move.Reasons {
		l.fixed = l.fixed || r.everywhere(reason)
		b := blockOf(reason)
		b.Saw = "the HA manager would migrate the guest to " + p.name + ": " + b.Saw
		if reason.Code == guest.NotReplicated {
			b.Fix = "replicate the guest to " + p.name + " too, or add a node affinity rule for the nodes that have a replica of the guest"
		}
		blocks = append(blocks, b)
	}
	if short := r.Memory - p.free; short > 0 && !m.s.Overcommit {
		blocks = append(blocks, Block{
			Gate: MemoryGate, Code: guest.MemoryShort, ShortBytes: short,
			Saw: fmt.Sprintf("it needs %s of memory, and the HA manager would migrate it to %s: %s",
				guest.FormatBytes(r.Memory), p.name, p.memoryLeft()),
			Want: "a node with enough memory for the guest", Look: "pvesh get /cluster/resources --type vm",
			Fix:      "give the guest a node affinity rule for another node, or set the datacenter option crs: ha=static",
			Override: permit.Set("overcommit", true), stayBy: Shutdown,
		})
	}
	return move, blocks
}

// policyRemedies replace the advice for a single migration where a guest policy offers more.
var policyRemedies = map[guest.Code]string{
	guest.LocalDisk:         "",
	guest.NeedsRestart:      "",
	guest.LocalDevice:       "if the guest no longer needs the devices, remove them from its config",
	guest.HasSnapshot:       "if the snapshot is no longer needed, remove it",
	guest.StorageMissing:    "make the storage available on another node, or move or remove the volume",
	guest.StorageContent:    "add the content type to the storage, or move the volume",
	guest.LocalPath:         "",
	guest.StorageKind:       "move the disk first, with the module move_disk",
	guest.MoveRefused:       "fix the cause on the guest's node and try again, or migrate or shut down the guest yourself",
	guest.TargetLacks:       "provide a node that can run the guest, or change the guest's config",
	guest.MappingMissing:    "add the device of another node to the mapping, if the device supports live migration",
	guest.BridgeMissing:     "create or start the bridge on another node",
	guest.NotReplicated:     "replicate the guest to a node that is in service",
	guest.PreconditionsSaid: "resolve the problem that Proxmox VE reports",
	guest.NoTarget:          "bring another node into service",
	guest.ForeignVolume:     "detach the volume, or reassign it to this guest",
	guest.StateUnknown:      "plan again when the guest's state can be read",
	guest.CPUDiffers:        "set a cpu type that all nodes support, and restart the VM",
}

func blockOf(r guest.Reason) Block {
	b := Block{Gate: GuestGate, Code: r.Code, Saw: r.Saw, Want: r.Want, Look: r.Look, Fix: r.Fix, Override: r.Override, drive: r.Drive}
	if r.Ignorable {
		b.stayBy = Shutdown
	} else if fix, ok := policyRemedies[r.Code]; ok {
		b.Fix = fix
		b.offerOnlyShutdown()
	}
	switch r.Code {
	case guest.LocalDisk:
		b.moveBy = MigrateWithDisks
	case guest.NeedsRestart:
		b.moveBy = RestartContainer
	case guest.TooSlow:
		b.Advice = r.Override.After("allow more time: ")
		b.Fix = b.Advice.String()
	case guest.StateUnknown:
		b.Gate = UnknownGate
	case guest.InHAError, guest.HADisarmed:
		b.Gate = HAGate
	case guest.MemoryShort:
		b.Gate = MemoryGate
	}
	return b
}
