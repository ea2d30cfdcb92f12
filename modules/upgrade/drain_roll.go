package upgrade

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/readiness"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/pxrun/pxrun/internal/plan/sitegate"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/incidents"
	"github.com/zclconf/go-cty/cty"
)

// drainRetry is how often the cluster is read while the next node waits for another to be emptied.
const drainRetry = 30 * time.Second

// roll proves the whole run on one snapshot, or says which node is next.
func (d drainer) roll(ctx context.Context, t module.Target, r module.Roll) (module.Course, error) {
	w, err := readClusterForCourse(ctx, t, r)
	if err != nil {
		return courseWithoutClusterState(ctx, t, r, err)
	}
	w.assumeRejoined(nodesAwaitingRollback(t, r))
	w.assumeRestarted(ctx, t, r)
	if held := w.refuseAnyReserved(t.Run(), r); len(held) > 0 {
		return module.Course{Refusals: held, Why: held.Error()}, nil
	}
	if r.Planning {
		return d.planCourse(ctx, t, w, r)
	}
	return d.chooseNextNodes(ctx, t, w, r)
}

// planCourse orders all nodes for a plan, and refuses what would stop any of them.
func (d drainer) planCourse(ctx context.Context, t module.Target, w *world, r module.Roll) (module.Course, error) {
	if out := w.refuseDisconnectedNodes(nodesAwaitingRollback(t, r)); len(out) > 0 {
		return module.Course{Refusals: out, Why: out.Error()}, nil
	}
	args := blockArgsOf(r.Hosts).fallback
	w.successors.warnOfUnconfirmedPolicies(t, args)
	clean := leftOver(r)
	r.Done = slices.Concat(r.Done, clean) // they are given back before any other goes
	for _, name := range clean {
		w.inService(name)
	}
	s, p, err := d.simulateBlock(ctx, t, w, r, clean)
	if err != nil {
		return module.Course{}, err
	}
	stale := w.reviewAllReplicas(ctx, t, &p, s.Nodes)
	c := w.courseOf(p, s, r)
	if unread := w.unreadQueries.refuseUnaccepted(t); len(unread) > 0 {
		c.Refusals = unread
		return c, nil
	}
	if unread := w.refuseUnparsed(r); len(p.Blocks) > 0 && len(unread) > 0 {
		c.Refusals = unread // the blocks would call these nodes unreachable
		return c, nil
	}
	if unread := w.refuseUnreadNodes(s, p.Blocks); len(unread) > 0 {
		return module.Course{Order: c.Order, Refusals: unread, Why: unread.Error()}, nil
	}
	if args.Mode != drainAuto && s.Only == nil {
		c.Showing.Lead = append(c.Showing.Lead, w.describeAutoSavings(s, r, p)...)
	}
	if len(p.Rounds) > 0 {
		c.Showing.Lead = append(c.Showing.Lead, s.Policies.DescribeAuto()...)
	}
	for _, step := range p.Steps() {
		recordSharing(t, step.Guests)
	}
	p = withoutOptionalDrains(p, s.Nodes)
	refusals, err := w.checkAllNodes(ctx, t, r, p)
	if err != nil {
		return module.Course{}, err
	}
	refusals = slices.Concat(refusals, stale, w.previewGates(t, r, p.Order), w.refuseStaleLocks(ctx, t, lockedGuests(p)), w.previewOtherClusters(ctx, t, p, s.Nodes))
	c.Refusals = oncePerProblem(w.withoutUnaskable(w.withoutEffectsOfAbsence(refusals, t.Run(), clean)))
	return withReason(c, r, p), nil
}

// chooseNextNodes says during a run which nodes may begin now.
func (d drainer) chooseNextNodes(ctx context.Context, t module.Target, w *world, r module.Roll) (module.Course, error) {
	clean := leftOver(r)
	r.Away = slices.Concat(r.Away, clean)
	s, p, err := d.simulateBlock(ctx, t, w, r, clean)
	if err != nil {
		return module.Course{}, err
	}
	// In the mode auto, the plan may not have known which nodes need a drain. So all are checked before the first one begins.
	provesAll := blockArgsOf(r.Hosts).fallback.Mode == drainAuto && len(r.Away)+len(r.Failed) == 0 && !w.hasRunStartedNode(t.Run())
	blocks := p.Blocks
	var stale module.Refusals
	if provesAll {
		stale = w.reviewAllReplicas(ctx, t, &p, s.Nodes)
	} else {
		blocks = standing(p, len(r.Away) > 0)
	}
	c := w.courseOf(p, s, r)
	if len(clean) > 0 {
		// They take nothing away, and give back what the others need.
		c.Next, c.Why = clean[:1], ""
		return c, nil
	}
	if len(w.restarted) > 0 && len(r.Away) == 0 { // Its drain judges its guests, once it is back in the cluster.
		c.Next, c.Why = w.restarted[:1], ""
		return c, nil
	}
	if unread := w.refuseUnreadNodes(s, blocks); len(unread) > 0 {
		return withReason(module.Course{Order: c.Order, Refusals: unread, Why: unread.Error()}, r, p), nil
	}
	if len(p.Rounds) > 0 {
		c.Showing.Lead = append(c.Showing.Lead, s.Policies.DescribeAuto()...)
	}
	refusals := w.successors.refuse(blocks)
	if provesAll {
		if refusals, err = w.checkAllNodes(ctx, t, r, p); err != nil {
			return module.Course{}, err
		}
	}
	c.Refusals = oncePerProblem(append(refusals, stale...))
	return withReason(c, r, p), nil
}

// withoutEffectsOfAbsence lets a resume finish the node that its run has drained. A replica may have aged meanwhile, and Ceph may
// still be recovering from the absence of a node that only has to return. Each later drain asks again.
func (w *world) withoutEffectsOfAbsence(refusals module.Refusals, run string, returning []string) module.Refusals {
	drainedByRun := func(node string) bool { return w.ledgers[node].DrainedBy(run) }
	return slices.DeleteFunc(refusals, func(r *module.Refusal) bool {
		if checks.OfCeph(r.Problem) {
			return slices.ContainsFunc(returning, drainedByRun)
		}
		return checks.CheckOf(r.Problem) == "replication" && slices.ContainsFunc(w.Names(), drainedByRun)
	})
}

// simulateBlock simulates the rest of a block, and takes the guests into account that could not start again.
// clean are the nodes that only have to return.
func (d drainer) simulateBlock(
	ctx context.Context, t module.Target, w *world, r module.Roll, clean []string,
) (s rolling.Situation, p rolling.Proof, err error) {
	if s, err = d.whole(ctx, t, w, r, clean); err != nil {
		return s, p, err
	}
	if rollbacks.Tolerates(t).NoVersionTest { // the old versions need no trial
		w.prioritizeBrokenNodes(&s, nodesAwaitingRollback(t, r), incidents.ReadSuspects(ctx, t))
	} else if s.Soak, err = w.readSoak(ctx, t, r, s.Nodes); err != nil {
		return s, p, err
	}
	if s.Only != nil { // a trial would move guests that need not move
		s.Soak = nil
	}
	bound := maps.Clone(s.Stays)
	p = proveWithStays(ctx, t, &s, r.Planning)
	args := blockArgsOf(r.Hosts)
	doubtful := append(rolling.OfferedStops(p.Blocks), guestsAllowedToStayDown(t, p)...)
	if s.Unstartable = w.findUnstartable(ctx, t, doubtful); len(s.Unstartable) > 0 {
		p = rolling.Prove(s)
	}
	recordStays(t, settledStays(p.Stays, bound, s.Nodes, r.Planning))
	p.Blocks = rolling.OfferAuto(s, p.Blocks)
	if r.Planning && !rollbacks.Tolerates(t).CostlyPolicies {
		p.ReviewPolicies(s)
		p.ReviewMoveLimits(func(node string) time.Duration { return args.byHost[node].Move }, accept.PolicyOf(t))
	}
	p.ReleaseOnly = clean
	deferDrainObstacles(&p, s.Nodes)
	return s, p, nil
}

// courseOf is the order and the estimates of a proof.
func (w *world) courseOf(p rolling.Proof, s rolling.Situation, r module.Roll) module.Course {
	c := module.Course{Order: slices.Concat(p.ReleaseOnly, p.Order), Next: p.Next, Why: p.Why, Takes: map[string]time.Duration{}, Showing: showingOf(p)}
	c.Rounds, c.Impact = len(p.Rounds), impactOf(p, s.Nodes)
	c.AtOnce = 1
	for _, round := range p.Rounds {
		c.AtOnce = max(c.AtOnce, len(round.Nodes))
	}
	c.Trials, c.Favor = w.canarySoaksOf(p), p.Favor
	if len(p.Trials) > 0 && len(c.Next) > 1 {
		c.Next = c.Next[:1] // the others would not wait for the trial
	}
	if p.Retry {
		c.Retry = drainRetry
	}
	for node, seconds := range p.Takes() {
		c.Takes[node] = rolling.Duration(seconds)
	}
	announceControllerRestart(&c, s.Own, r)
	return c
}

// checkAllNodes finds what would stop any drain: the simulation's obstacles, foreign maintenance, closed routes, and guests that
// could not start again.
func (w *world) checkAllNodes(ctx context.Context, t module.Target, r module.Roll, p rolling.Proof) (module.Refusals, error) {
	obstacles := p.Blocks
	if len(w.Unread) > 0 { // each unread file is an obstacle, and those of the guests may only follow from it
		obstacles = lists.Filter(obstacles, func(b rolling.Block) bool { return b.Guest == "" })
	}
	taken, err := foreign(ctx, t, w, r)
	if err != nil {
		return nil, err
	}
	args := blockArgsOf(r.Hosts)
	closed, err := w.tryRoutes(ctx, t, accept.PolicyOf(t), args.routes(p))
	if err != nil {
		return nil, err
	}
	starting := lists.AppendNew(args.guestsToStopInRun(p), w.findDeletedMedia(ctx, t, migratingGuests(p))...)
	stuck := refuseToStop(ctx, t, accept.PolicyOf(t), starting)
	return slices.Concat(w.successors.refuse(obstacles), taken, closed, stuck), nil
}

// withReason says why no node starts, if none does.
func withReason(c module.Course, r module.Roll, p rolling.Proof) module.Course {
	if len(c.Refusals) > 0 && !r.Planning && len(r.Away) > 0 {
		// What is under way goes on to its end; it is read again then.
		c.Why, c.Next, c.Refusals = c.Refusals.Error(), nil, nil
	}
	if len(c.Next) == 0 && c.Why == "" {
		c.Why = "work cannot start on any node: " + strings.Join(p.Summary(), " ")
	}
	return c
}

// foreign refuses nodes that are to go and that somebody else has in maintenance, as their drain would.
func foreign(ctx context.Context, t module.Target, w *world, r module.Roll) (module.Refusals, error) {
	var out module.Refusals
	for _, h := range r.Hosts {
		args, ok := h.Args.(*drainArgs)
		if !ok || args == nil || h.Idle != "" || h.CleanUp {
			continue
		}
		e := emptying{node: h.Name, args: *args, w: w}
		if !w.isInHAMaintenance(h.Name) {
			continue
		}
		var err error
		if e.old, err = readLedger(ctx, t, h.Name); err != nil {
			return nil, err
		}
		out = append(out, e.taken(t)...)
	}
	return out, nil
}

// leftOver are the hosts on which a run has left something that is only to be cleared up: they count as out until that is done, and are not
// emptied again.
func leftOver(r module.Roll) []string {
	var out []string
	for _, h := range r.Hosts {
		if h.CleanUp && !slices.Contains(slices.Concat(r.Away, r.Done, r.Failed), h.Name) {
			out = append(out, h.Name)
		}
	}
	return out
}

// standing are the blocks that stand against the next node: what may come later is proved again when it is later.
func standing(p rolling.Proof, beside bool) []rolling.Block {
	if len(p.Next) > 0 {
		return p.Against(p.Next[0])
	}
	if beside {
		return nil // Why says what keeps others from beginning beside those that are away
	}
	return p.Blocks
}

// whole is the situation of a block. unsettled are the nodes on which an earlier run has left something.
func (d drainer) whole(ctx context.Context, t module.Target, w *world, r module.Roll, unsettled []string) (rolling.Situation, error) {
	args := blockArgsOf(r.Hosts)
	var left []string
	for _, h := range r.Hosts {
		if !slices.Contains(r.Done, h.Name) && h.Idle == "" {
			left = append(left, h.Name)
		}
	}
	s := d.situation(t, w, args.fallback, "", r.Away)
	s.Settings, s.Stays = args.settings(w, left), decidedStays(t, left...)
	for _, gate := range t.Rules().Gates() {
		if gate.HasBefore {
			s.Withdrawn = lists.AppendNew(s.Withdrawn, gate.Tag)
		}
	}
	policy := accept.PolicyOf(t)
	w.addAbsences(&s, policy)
	s.Nodes, s.Failed, s.Done, s.Canary = nil, r.Failed, r.Done, r.Canary
	s.Max = rolling.Limit{Count: r.MaxUnavailable, PerSite: r.PerSite}
	if r.Percent > 0 {
		s.Max = rolling.Limit{Percent: r.Percent, PerSite: r.PerSite}
	}
	s.Own = d.locateController(ctx, t, w, r, args)
	var asked []string
	for _, name := range left {
		if !slices.Contains(r.Away, name) && !slices.Contains(r.Failed, name) {
			asked = append(asked, name)
		}
	}
	s.Policies.NoSuccessor = s.Policies.Permanent && len(r.Hosts) == 1 && !t.Tasks().RunsLater("node_join", r.Hosts[0].Name)
	if t.Upgrade().RollsItselfBack() { // An automatic rollback may begin seconds after a boot, and is not tried again.
		w.awaitRecovery(ctx, t)
	}
	s.Ceph = w.cephFacts(ctx, t, asked, slices.Concat(r.Away, r.Failed))
	if w.ceph != nil {
		o := gateOptions{Away: slices.Concat(r.Away, r.Failed), Policy: policy}
		f := w.seen
		if len(r.Hosts) == 1 && args.fallback.isForRepair(t, r.Hosts[0].Name) { // a dead OSD would stop any other node
			f.Node = r.Hosts[0].Name
			o.Policy = policy.ForRepairOf(f.Node)
		}
		s.Ceph.Unhealthy = w.cephBlocks(ctx, t, f, o, unsettled, len(asked) > 0)
	}
	if err := ctx.Err(); err != nil {
		return s, err
	}
	for _, h := range r.Hosts {
		host, _ := t.Site().Host(h.Name)
		if slices.Contains(r.Done, h.Name) {
			s.DoneSites = append(s.DoneSites, siteOf(host))
			continue
		}
		rank := slices.Index(args.forHost(h.Name).Canary, h.Name)
		n := rolling.Node{Name: h.Name, Site: siteOf(host), Idle: h.Idle, Canary: rank >= 0, Rank: rank}
		// A node that has closed a gate is rolled back first, so that the gate can pass before the others.
		n.Canary = n.Canary || !t.Upgrade().RollsItselfBack() && sitegate.QuestionOf(ctx, t, h.Name).Repairs
		n.Work = args.forHost(h.Name).workFor(t, h, w.ledgers[h.Name])
		n.Work.KeepsGuests = args.forHost(h.Name).keepsGuests(h, w.ledgers[h.Name], t.Run(), w.HA)
		n.Work.OldVMs = args.forHost(h.Name).OnlyOld
		n.Work.Ceph = n.Work.Ceph && w.ceph != nil && t.Tasks().RunsLater("ceph_restart", h.Name)
		if n.Work.InPlace {
			left = slices.DeleteFunc(left, func(name string) bool { return name == h.Name })
		}
		s.Nodes = append(s.Nodes, n)
	}
	if readiness.IsCheck(ctx) {
		w.assumeCaughtUp(s.Nodes)
	}
	w.keepVersions(s.Nodes)
	alike(s.Nodes)
	w.expectCurrentVersions(s.Nodes)
	w.readMachines(ctx, t, s.Nodes)
	w.addEarlierDrains(&s, asked)
	if r.Planning || (args.fallback.Mode == drainAuto && !w.hasRunStartedNode(t.Run())) {
		s.Preconditions = w.consult(ctx, t, left) // later each node is asked when it is drained
	}
	var err error
	s.Only, err = args.fallback.guestsToDrain(ctx, t, asked...)
	return s, err
}

// keepVersions fills in the present versions where it is known that the upgrade does not change them.
func (w *world) keepVersions(nodes []rolling.Node) {
	for i, n := range nodes {
		if now, work := w.Nodes[n.Name], &nodes[i].Work; now != nil && work.Packages > 0 && !work.Unsure {
			work.QEMU, work.Manager = cmp.Or(work.QEMU, now.QEMU), cmp.Or(work.Manager, now.Manager)
			work.Server = cmp.Or(work.Server, now.Server)
		}
	}
}

// alike fills in the versions that a node will have and that are not known, where those of another are: their repositories are the same.
// Taken for newer, guests could not go back to the others.
func alike(nodes []rolling.Node) {
	var qemu, manager string
	for _, n := range nodes {
		qemu, manager = newest(qemu, n.Work.QEMU), newest(manager, n.Work.Manager)
	}
	for i := range nodes {
		w := &nodes[i].Work
		if nodes[i].Idle != "" || w.Packages == 0 && !w.Unsure {
			continue
		}
		w.QEMU, w.Manager = cmp.Or(w.QEMU, qemu), cmp.Or(w.Manager, manager)
	}
}

func newest(a, b string) string {
	if b != "" && (a == "" || pve.CompareVersions(b, a) > 0) {
		return b
	}
	return a
}

// siteOf is the place that a host stands in: vars = { site = "a" } in the inventory.
func siteOf(h inventory.Host) string {
	v, ok := h.Vars["site"]
	if !ok || v.IsNull() || !v.IsKnown() || v.IsMarked() || v.Type() != cty.String {
		return ""
	}
	return v.AsString()
}

// workOf is what the other tasks of the block would do on a node.
func workOf(h module.RollHost) rolling.Work {
	w := rolling.Work{Reboot: rolling.No, Ceph: sumOfDemands(forecast.Work(h)).Ceph}
	if h.Unknown != "" {
		w.Reboot, w.Unsure = rolling.Perhaps, !h.CleanUp
		w.Why, _, _ = strings.Cut(h.Unknown, "\n") // it goes into a table
	}
	for c := range forecast.Work(h).All() {
		switch {
		case c.Does(forecast.NextRelease) && c.ID != c.Host+"/"+Job: // sources and clean-up are no packages
		case c.Does(forecast.Upgrades) && c.ID != c.Host+"/"+Job: // holds and repairs bring no versions
			w.Packages = max(w.Packages, 1)
		case c.Does(forecast.Upgrades):
			versions, _ := forecast.Value[forecast.Packages](c)
			w.QEMU, w.Manager = cmp.Or(versions["pve-qemu-kvm"], w.QEMU), cmp.Or(versions["pve-manager"], w.Manager)
			w.Server = cmp.Or(versions["qemu-server"], w.Server)
			w.Packages = max(w.Packages+len(versions), 1)
			w.Unsure = w.Unsure || !hasKnownVersions(c)
		case c.Does(forecast.HandsOver | forecast.Replaces):
			w.Reboot, w.Manual = rolling.Yes, true
		case c.Action == module.Reboot:
			reboot, _ := forecast.Value[module.PlannedReboot](c)
			if c.Predicted == "" || reboot.Likelihood == module.RebootCertain {
				w.Reboot, w.Why = rolling.Yes, cmp.Or(reboot.Why, c.String())
			} else if reboot.Likelihood == module.RebootPossible && w.Reboot == rolling.No {
				w.Reboot, w.Why = rolling.Perhaps, reboot.Why
			}
		}
	}
	return withMajorUpgrade(w, h)
}

// showingOf is a proof for people and programs.
func showingOf(p rolling.Proof) *module.Showing {
	s := &module.Showing{Title: "Rollout plan", Lead: p.Summary(), Notes: slices.Concat(p.Warnings, p.MayChange), Data: p}
	for _, t := range p.Tables() {
		table := module.Table{Title: t.Title, Rows: t.Rows, Marks: t.Marks, Detail: t.Detail}
		for _, c := range t.Columns {
			table.Columns = append(table.Columns, module.Column{Name: c.Name, Right: c.Right, Detail: slices.Contains(t.Details, c.Name)})
		}
		s.Tables = append(s.Tables, table)
	}
	return s
}
