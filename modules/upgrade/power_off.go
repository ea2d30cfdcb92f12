package upgrade

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/power"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/provision"
)

//go:embed power_off.md
var powerOffDoc string

type powerOffArgs struct {
	Deadline  time.Duration `hcl:"deadline,optional" default:"0s" doc:"The time limit for an emergency shutdown, for example on UPS power. The time is measured from the start of the pxrun command. All nodes power off within this time, even if safety checks fail. The value 0s means a planned shutdown without a limit."`
	Last      []int         `hcl:"last,optional" doc:"The IDs of guests, such as a router, that must keep running until the run has finished. These guests shut down last. If pxrun runs inside a guest, that guest is always included."`
	Within    time.Duration `hcl:"shutdown_within,optional" default:"5m" min:"5s" doc:"How long guests with the same startup order may take to shut down in a planned stop. If a guest's startup option sets a longer shutdown timeout (down=), that timeout is used."`
	Force     bool          `hcl:"force,optional" doc:"Force guests to stop if they do not shut down in time. If \"deadline\" is set, this option is always enabled."`
	Autostart bool          `hcl:"autostart,optional" doc:"When the nodes boot, let onboot and HA start the guests that were running before. If \"deadline\" is set, this option is always enabled."`
	Ignore    []string      `hcl:"ignore,optional" oneof:"nodes quorum guests cannot_start ceph gates" doc:"If a check in this list fails, pxrun only shows a warning. If \"deadline\" is set, all failed checks only cause warnings. To skip your own safety checks (the site's gate blocks), add the value \"gates\"."`
}

// Traits implements traits.Declarer.
func (*powerOffArgs) Traits() traits.Traits {
	return traits.Traits{Topic: traits.Steps, Rank: 17, NeedsEveryNode: true}
}

// Validate refuses a deadline that leaves no time for anything.
func (a *powerOffArgs) Validate() error {
	if a.Deadline != 0 && a.Deadline < time.Minute {
		return schema.At("deadline", errors.New("a deadline must be at least 1m"))
	}
	return nil
}

// Urgent implements module.Urgency.
func (a *powerOffArgs) Urgent() bool { return a.Deadline > 0 }

func powerOff(ownBootID, ownMachine func() string) module.Module {
	return module.Define(module.Spec{
		Name: "power_off", Summary: "Record which guests run, shut them down in order, and power off the nodes", Doc: powerOffDoc,
		Scope: module.PerCluster, Risk: module.RiskDisruptive, Purpose: module.Procedure, ExplicitFacts: true,
	}, module.Funcs[powerOffArgs, struct{}]{
		Plan: func(ctx context.Context, t module.Target, args powerOffArgs) ([]module.Change, error) {
			nodes, err := wholeCluster(t, stopGate)
			if err != nil {
				return nil, err
			}
			s := &clusterStop{args: args, declaredNodes: nodes, controllerBootID: ownBootID(), controllerIDs: strings.Fields(strings.ToLower(ownMachine()))}
			if args.Urgent() {
				return s.planUrgent(ctx, t)
			}
			return s.plan(ctx, t)
		},
	})
}

const stopGate = "stop the cluster"

// clusterStop holds the state of one shutdown of a whole cluster.
type clusterStop struct {
	args             powerOffArgs
	declaredNodes    []string
	controllerBootID string
	controllerIDs    []string

	*powerView
	power.Stop
}

// readAndSchedule reads the cluster, and decides in which order the guests and the nodes shut down.
func (s *clusterStop) readAndSchedule(ctx context.Context, t module.Target, within time.Duration) {
	s.powerView = readPowerViewWithServers(ctx, t, s.declaredNodes, within)
	needed, servers := s.lastGuests()
	last := func(g guest.Guest) bool { return slices.Contains(needed, g.ID) || slices.Contains(servers, g.ID) }
	s.Stop = power.Stop{ID: module.WallTime(t).Unix(), HA: s.site.HA.Armed() != ""}
	s.Last = s.guestsWhere(func(g guest.Guest) bool { return s.runs(g) && last(g) })
	s.LastServers = s.guestsWhere(func(g guest.Guest) bool { return s.runs(g) && slices.Contains(servers, g.ID) })
	s.Stages = power.Stages(s.guestsWhere(func(g guest.Guest) bool { return s.runs(g) && !last(g) }))
	if slices.Reverse(s.Stages); len(s.Stages) == 0 {
		s.Stages = [][]guest.Guest{nil}
	}
	waves := make([][]string, 3)
	for _, node := range s.declaredNodes {
		wave := 0
		if n := s.nodes[node]; n.bootID != "" && n.bootID == s.controllerBootID {
			wave = 2
		} else if n.hasMonitor || s.servers.ServedBy(node) != "" {
			wave = 1
		}
		waves[wave] = append(waves[wave], node)
	}
	s.Waves = slices.DeleteFunc(waves, func(nodes []string) bool { return len(nodes) == 0 })
}

// wasRunning reports whether a guest counts as running, so that cluster_start must start it. If a node has just
// failed, the cluster keeps the status of its guests for some minutes.
func (s *clusterStop) wasRunning(g guest.Guest) bool {
	return s.runs(g) && !onlyForBackup(g) || slices.Contains(s.unreachableNodes, g.Node) && g.Status == "running"
}

// onlyForBackup reports whether a VM is stopped, and has a process because a backup reads its disks.
func onlyForBackup(g guest.Guest) bool { return g.Lock == "backup" && g.Status == "prelaunch" }

// mustStayStopped reports whether a guest must not start before cluster_start.
func (s *clusterStop) mustStayStopped(g guest.Guest) bool {
	switch {
	case !s.wasRunning(g) && !s.record.Has(power.Ran, g.SID()) && g.Managed.State != "started":
		return true
	case s.args.Autostart, s.args.Urgent():
		return false
	}
	return !slices.ContainsFunc(s.Last, func(l guest.Guest) bool { return l.ID == g.ID })
}

// autostartsToDisable returns the guests whose onboot must be turned off, and the HA guests that must be set to
// stopped.
func (s *clusterStop) autostartsToDisable() (onboots, resources []guest.Guest) {
	return s.guestsWhere(func(g guest.Guest) bool {
			return g.Autostarts() && s.mustStayStopped(g) && slices.Contains(s.up, g.Node)
		}),
		s.guestsWhere(func(g guest.Guest) bool { // HA neither starts a resource in the state error nor lets it be set to stopped
			return g.Managed.State == "started" && g.Managed.Service.State != "error" && s.mustStayStopped(g)
		})
}

// shutdownRecord returns the record that must be on the nodes before anything changes. It includes all existing
// entries.
func (s *clusterStop) shutdownRecord() power.Record {
	r := power.Record{}
	r.Add(s.record.String())
	add := func(kind, name string) { r[power.Entry{Stop: s.ID, Kind: kind, Name: name}] = false }
	for _, node := range s.up {
		if add(power.Stopped, node); s.HA && s.nodes[node].haRunning {
			add(power.HAOff, node)
		}
		for _, sid := range s.nodes[node].running {
			add(power.Ran, sid)
		}
	}
	for _, g := range s.guestsWhere(s.wasRunning) {
		add(power.Ran, g.SID())
	}
	for _, g := range s.guestsWhere(onlyForBackup) { // an entry marked as done overrides the entry that the node writes itself
		r[power.Entry{Stop: s.ID, Kind: power.Ran, Name: g.SID()}] = true
	}
	for _, name := range s.servesEntries() {
		add(power.Serves, name)
	}
	onboots, resources := s.autostartsToDisable()
	for _, g := range onboots {
		add(power.Onboot, g.SID())
	}
	for _, g := range resources {
		add(power.HAState, g.SID())
	}
	return r
}

func (s *clusterStop) plan(ctx context.Context, t module.Target) ([]module.Change, error) {
	if s.readAndSchedule(ctx, t, 30*time.Second); len(s.up) == 0 {
		return nil, s.unreachableErr
	}
	asked := s.siteGates(t)
	refusals := checkSiteGates(ctx, asked)
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	if len(asked) > 0 && module.Performing(t) { // the gates may have waited, so the state may be outdated
		if s.readAndSchedule(ctx, t, 30*time.Second); len(s.up) == 0 {
			return nil, s.unreachableErr
		}
	}
	c, silence := s.askCeph(ctx, t)
	for _, v := range s.findProblems(c, silence, s.policy(t)) {
		if v.Stops() {
			refusals = append(refusals, v.Refusal("", stopGate))
		} else {
			t.Record(s.up[0], v.Reading)
		}
	}
	refusals = append(refusals, refuseUnstartable(t, s.policy(t), stopGate, s.startRefusals(ctx, t))...)
	if len(refusals) > 0 {
		return nil, refusals
	}
	steps := s.steps(c)
	steps[0].Impact.Warnings = s.servers.Notes()
	return steps, nil
}

// startRefusals refuses the guests that cluster_start would not bring back. Without quorum their configs may be stale.
func (s *clusterStop) startRefusals(ctx context.Context, t module.Target) module.Refusals {
	var ids []int
	for _, g := range s.guestsWhere(func(g guest.Guest) bool { return s.quorate() && s.wasRunning(g) && slices.Contains(s.up, g.Node) }) {
		ids = append(ids, g.ID)
	}
	return provision.StartRefusals(ctx, t, ids...)
}

func (s *clusterStop) steps(c *ceph.Cluster) (out []module.Change) {
	add := func(id, summary string, apply func(context.Context, module.Target) error, facts ...any) {
		out = append(out, powerStep(s.up[0], id, summary, apply, facts...))
	}
	add("record", "save the list of running guests on all nodes", func(ctx context.Context, t module.Target) error {
		return runOnEach(ctx, t, s.up, "write the shutdown record", power.Append(s.shutdownRecord()))
	})
	if s.HA {
		add("ha", "stop the HA services, so that no guest migrates and no node is fenced", func(ctx context.Context, t module.Target) error {
			return runOnEach(ctx, t, s.up, "stop the HA services", s.StopHA())
		})
	}
	for i, stage := range s.Stages {
		if len(stage) > 0 {
			add(stageName(stage), "shut down "+guestList(stage), func(ctx context.Context, t module.Target) error {
				return s.shutDown(ctx, t, i)
			}, guestList(stage))
			out[len(out)-1].Impact = stopsOf(stage)
		}
	}
	if onboots, resources := s.autostartsToDisable(); len(onboots)+len(resources) > 0 && s.quorate() {
		guests := guestList(slices.Concat(onboots, resources))
		add("hold", "keep onboot and HA from starting "+guests+" before cluster_start", s.disableAutostarts, guests)
	}
	if c != nil && !slices.Contains(c.Map.Flags, "noout") {
		add("noout", "set Ceph's noout flag", func(ctx context.Context, t module.Target) error { return s.setNoout(ctx, t, c.From) })
	}
	add("off", s.powerOffSummary(), s.powerOff, s.powerOffFacts())
	out[len(out)-1].Risk, out[len(out)-1].Impact = module.RiskDisruptive, stopsOf(s.Last)
	out[len(out)-1].Impact.Outages = []string{allNodes}
	return out
}

// powerOff schedules the power-off of each node in a planned stop. It fails if a node has rebooted meanwhile, because
// that node runs HA and guests again.
func (s *clusterStop) powerOff(ctx context.Context, t module.Target) error {
	if err := s.checkNoReboots(ctx, t); err != nil {
		return fmt.Errorf("%w\nNo node was powered off. When all nodes are up, run: pxrun apply cluster_stop", err)
	}
	err := onEach(ctx, s.up, time.Minute, func(ctx context.Context, node string) error {
		return runOn(ctx, t, node, "schedule the power-off", s.Order(node, 0))
	})
	if err = errors.Join(err, s.checkNoReboots(ctx, t)); err != nil {
		return fmt.Errorf("%w\nThe other nodes will power off. Manually power off any node that stays on", err)
	}
	s.announcePowerOff(t)
	return nil
}

// checkNoReboots fails if a node is unreachable, is rebooting, or has rebooted since the stop began.
func (s *clusterStop) checkNoReboots(ctx context.Context, t module.Target) error {
	v := readPowerNodes(ctx, t, s.up, powerReadTimeout)
	err := v.unreachableErr
	for _, node := range v.up {
		if n := v.nodes[node]; n.isRebooting() || n.bootID != s.nodes[node].bootID {
			err = errors.Join(err, errors.New(node+" is rebooting or has rebooted"))
		}
	}
	return err
}

const allNodes = "all nodes, until they are powered on"

func stopsOf(guests []guest.Guest) (impact module.Impact) {
	for _, g := range guests {
		impact.Stops = append(impact.Stops, module.Stop{Guest: g.String()})
	}
	return impact
}

// stageName names a stage after its first guest's order.
func stageName(guests []guest.Guest) string { return startupGroup("guests", guests[0]) }

func (s *clusterStop) shutDown(ctx context.Context, t module.Target, stage int) error {
	within := s.args.Within
	for _, g := range s.Stages[stage] {
		within = max(within, g.Startup.Down)
	}
	if err := runOnEach(ctx, t, s.up, "shut down guests", s.Down(stage, within, s.args.Force)); err != nil {
		return fmt.Errorf("%w\nNo node was powered off. To force these guests to stop: pxrun apply cluster_stop --arg force=true\n"+
			"To start the other guests again: pxrun apply cluster_start", err)
	}
	if s.args.Force {
		s.warnOfForcedStops(t, readPowerNodes(ctx, t, s.up, time.Minute).record, s.Stages[stage])
	}
	return nil
}

func (s *clusterStop) warnOfForcedStops(t module.Target, r power.Record, guests []guest.Guest) {
	for _, g := range guests {
		if _, hard := r[power.Entry{Stop: s.ID, Kind: power.Hard, Name: g.SID()}]; hard {
			t.Warn(g.Node, g.String()+" did not shut down in time and was forced to stop")
		}
	}
}

func (s *clusterStop) disableAutostarts(ctx context.Context, t module.Target) error {
	if !s.quorate() { // /etc/pve is read-only, so cluster_start must handle the guests that the boot starts
		return nil
	}
	onboots, resources := s.autostartsToDisable()
	err := forGuestsByNode(ctx, onboots, func(ctx context.Context, g guest.Guest) error {
		return runOn(ctx, t, g.Node, "turn off onboot of "+g.String(), transport.Command{
			Argv: append([]string{g.Kind.Tool(), "set", strconv.Itoa(g.ID), "--onboot", "0"}, skipLock(g)...), Mutates: true, Timeout: time.Minute,
		})
	})
	for _, g := range resources {
		err = errors.Join(err, setHAState(ctx, t, s.site.From, g.SID(), "stopped"))
	}
	return err
}

func (s *clusterStop) setNoout(ctx context.Context, t module.Target, via string) error {
	entry := power.Record{{Stop: s.ID, Kind: power.Flag, Name: "noout"}: false}
	if err := runOn(ctx, t, via, "write the shutdown record", power.Append(entry)); err != nil {
		return err
	}
	_ = onEach(ctx, s.up, urgentTimeout, func(ctx context.Context, node string) error { // copies, in case that node stays off
		return runOn(ctx, t, node, "write the shutdown record", power.Append(entry))
	})
	return runOn(ctx, t, via, "set noout", nooutCommand("set"))
}

// powerOffSummary describes the shutdowns that happen after the run has ended.
func (s *clusterStop) powerOffSummary() string {
	var waves []string
	for i, nodes := range s.Waves {
		waves = append(waves, fmt.Sprintf("%s after %s", strings.Join(nodes, ", "), humanize.Duration(s.Delay(i))))
	}
	if len(s.Last) > 0 {
		return "end the run, shut down " + guestList(s.Last) + " and power off " + strings.Join(waves, "; ")
	}
	return "end the run and power off " + strings.Join(waves, "; ")
}

// powerOffFacts returns the values that powerOffSummary shows.
func (s *clusterStop) powerOffFacts() []any {
	facts := []any{guestList(s.Last)}
	for i, nodes := range s.Waves {
		facts = append(facts, nodes, s.Delay(i))
	}
	return facts
}

func (s *clusterStop) announcePowerOff(t module.Target) {
	module.Tell(t, "", fmt.Sprintf("the nodes start to power off within %s. To start the cluster: pxrun apply cluster_start",
		humanize.Duration(s.Delay(len(s.Waves)-1))))
}
