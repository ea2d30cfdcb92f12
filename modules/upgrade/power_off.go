package upgrade

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/power"
)

// The module power_off shuts a whole cluster down, for the runbook cluster_stop. It first writes the shutdown record to
// every node. That file lists the running guests and the changed settings, so that the runbook cluster_start can
// restore them.
//
// Guests then shut down in "stages", one for each startup order. Nodes power off in "waves". Each node does so by
// itself after the run has ended, because pxrun may be running on one of them.
//
// This file declares the module and decides the order. power_off_planned.go has the steps of a normal stop, and
// power_off_urgent.go those of an emergency stop with a deadline.
//
// The changed settings keep guests from starting at boot, before their storage is ready, and keep Ceph from moving data.

//go:embed power_off.md
var powerOffDoc string

type powerOffArgs struct {
	Deadline  time.Duration `hcl:"deadline,optional" default:"0s" doc:"Time limit for an emergency shutdown, as on UPS power; 0s means a planned shutdown without a limit."`
	Last      []int         `hcl:"last,optional" doc:"IDs of guests that stop last, after the run. pxrun's own guest is always included."`
	Within    time.Duration `hcl:"shutdown_within,optional" default:"5m" min:"5s" doc:"Shutdown time for guests of the same startup order, unless their down= is longer."`
	Force     bool          `hcl:"force,optional" doc:"Power off guests that do not shut down in time."`
	Autostart bool          `hcl:"autostart,optional" doc:"Let onboot and HA start the guests at boot."`
	Ignore    []string      `hcl:"ignore,optional" oneof:"nodes quorum guests cannot_start ceph gates" doc:"Checks that only warn; \"gates\" skips your gate blocks."`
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
		Scope: module.PerCluster, Risk: module.RiskDisruptive, Purpose: module.Procedure,
	}, module.Funcs[powerOffArgs, struct{}]{
		Plan: func(ctx context.Context, t module.Target, args powerOffArgs) ([]module.Change, error) {
			nodes, err := wholeCluster(t, stopGate)
			if err != nil {
				return nil, err
			}
			s := &clusterStop{
				args: args, declaredNodes: nodes,
				controllerBootID: ownBootID(), controllerIDs: strings.Fields(strings.ToLower(ownMachine())),
			}
			if args.Urgent() {
				return s.planUrgent(ctx, t)
			}
			return s.plan(ctx, t)
		},
	})
}

const stopGate = "stop the cluster"

type clusterStop struct {
	args          powerOffArgs
	declaredNodes []string
	// controllerBootID and controllerIDs identify the node or the guest on which pxrun itself runs.
	controllerBootID string
	controllerIDs    []string

	// readAndDecideOrder sets both of these.
	*powerView // the state of the cluster, such as the reachable nodes (up) and the guests (site)
	power.Stop // the order of the shutdown (Stages, Last, Waves), with the commands that perform it
}

// readAndDecideOrder reads the cluster, and decides in which order the guests and the nodes shut down.
func (s *clusterStop) readAndDecideOrder(ctx context.Context, t module.Target, readTimeout time.Duration) {
	s.powerView = readPowerViewWithServers(ctx, t, s.declaredNodes, readTimeout)
	// The run itself needs some guests, such as a router. These may in turn need "servers", such as a storage VM.
	neededByRun, servers := s.lastGuests()
	stopsLast := func(g guest.Guest) bool { return slices.Contains(neededByRun, g.ID) || slices.Contains(servers, g.ID) }
	haActive := s.site.HA.Armed() != "" // Armed says why HA's watchdog could reset a node that loses quorum.
	s.Stop = power.Stop{ID: t.WallTime().Unix(), HA: haActive}
	s.Last = s.guestsWhere(func(g guest.Guest) bool { return s.runs(g) && stopsLast(g) })
	s.LastServers = s.guestsWhere(func(g guest.Guest) bool { return s.runs(g) && slices.Contains(servers, g.ID) })
	s.Stages = power.Stages(s.guestsWhere(func(g guest.Guest) bool { return s.runs(g) && !stopsLast(g) }))
	slices.Reverse(s.Stages) // guests stop in the reverse of their startup order
	if len(s.Stages) == 0 {  // an emergency stop also waits for HA in its last stage, so there must be one
		s.Stages = [][]guest.Guest{nil}
	}
	s.Waves = s.powerOffWaves()
}

// powerOffWaves groups the nodes in the order of their power-off: ordinary nodes, then the nodes that others depend on,
// such as Ceph monitors, and finally the node on which pxrun runs.
func (s *clusterStop) powerOffWaves() [][]string {
	var ordinary, providers, controller []string
	for _, node := range s.declaredNodes {
		switch n := s.nodes[node]; {
		case n.bootID != "" && n.bootID == s.controllerBootID:
			controller = append(controller, node)
		case n.hasMonitor || s.servers.ServedBy(node) != "": // the node exports something, such as an NFS share
			providers = append(providers, node)
		default:
			ordinary = append(ordinary, node)
		}
	}
	return slices.DeleteFunc([][]string{ordinary, providers, controller}, func(wave []string) bool { return len(wave) == 0 })
}

// stageName names a stage, which must not be empty, after its first guest's order.
func stageName(guests []guest.Guest) string { return startupGroup("guests", guests[0]) }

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

func (s *clusterStop) announcePowerOff(t module.Target) {
	t.Output().Tell("", fmt.Sprintf("the nodes start to power off within %s. To start the cluster: pxrun apply cluster_start",
		humanize.Duration(s.Delay(len(s.Waves)-1))))
}

// wasRunning reports whether a guest counts as running, so that cluster_start must start it. If a node has just
// failed, the cluster keeps the status of its guests for some minutes.
func (s *clusterStop) wasRunning(g guest.Guest) bool {
	ranOnFailedNode := slices.Contains(s.unreachableNodes, g.Node) && g.Status == "running"
	return (s.runs(g) && !onlyForBackup(g)) || ranOnFailedNode
}

// onlyForBackup reports whether a VM is stopped, and has a process because a backup reads its disks.
func onlyForBackup(g guest.Guest) bool { return g.Lock == "backup" && g.Status == "prelaunch" }

// mustStayStopped reports whether a guest must not start before cluster_start.
func (s *clusterStop) mustStayStopped(g guest.Guest) bool {
	meantToRun := s.wasRunning(g) ||
		s.record.Has(power.Ran, g.SID()) || // an earlier attempt to stop the cluster has shut it down
		g.Managed.State == "started" // HA is asked to run it
	if !meantToRun {
		return true
	}
	if s.args.Autostart || s.args.Urgent() {
		return false
	}
	// A guest that stops last, such as a router, must start by itself: cluster_start may need it.
	stopsLast := slices.ContainsFunc(s.Last, func(l guest.Guest) bool { return l.ID == g.ID })
	return !stopsLast
}

// autostartsToDisable returns the guests whose onboot must be turned off, and the HA guests that must be set to
// stopped.
func (s *clusterStop) autostartsToDisable() (onboots, haGuests []guest.Guest) {
	onboots = s.guestsWhere(func(g guest.Guest) bool {
		return g.Autostarts() && s.mustStayStopped(g) && slices.Contains(s.up, g.Node)
	})
	haGuests = s.guestsWhere(func(g guest.Guest) bool {
		// HA neither starts a resource in the state "error" nor lets it be set to stopped.
		return g.Managed.State == "started" && g.Managed.Service.State != "error" && s.mustStayStopped(g)
	})
	return onboots, haGuests
}

// shutdownRecord returns the record that must be on the nodes before anything changes, including all existing entries.
// The record maps each entry to whether it is done, so false means that cluster_start must still handle it.
func (s *clusterStop) shutdownRecord() power.Record {
	r := power.Record{}
	r.Add(s.record.String()) // Add parses the text of a record, so this copies the existing entries
	add := func(kind, name string) { r[power.Entry{Stop: s.ID, Kind: kind, Name: name}] = false }
	for _, node := range s.up {
		add(power.Stopped, node) // the node takes part in the stop
		if s.HA && s.nodes[node].haRunning {
			add(power.HAOff, node) // its HA services will be stopped
		}
		for _, sid := range s.nodes[node].running {
			add(power.Ran, sid) // the guest has a process there
		}
	}
	for _, g := range s.guestsWhere(s.wasRunning) { // adds the guests of a node that has just failed
		add(power.Ran, g.SID())
	}
	// While it shuts down, a node adds an entry for each guest that has a process. A VM that has one only for a backup
	// must not be started later, so its entry is marked as done, which takes precedence.
	for _, g := range s.guestsWhere(onlyForBackup) {
		r[power.Entry{Stop: s.ID, Kind: power.Ran, Name: g.SID()}] = true
	}
	for _, name := range s.serverRoleEntries() {
		add(power.Serves, name) // "200=storage:tank": guest 200 must start before the users of that storage
	}
	onboots, haGuests := s.autostartsToDisable()
	for _, g := range onboots {
		add(power.Onboot, g.SID())
	}
	for _, g := range haGuests {
		add(power.HAState, g.SID())
	}
	return r
}

// disableAutostarts keeps onboot and HA from starting the guests that must wait for cluster_start.
func (s *clusterStop) disableAutostarts(ctx context.Context, t module.Target) error {
	if !s.quorate() { // /etc/pve is read-only, so cluster_start must handle the guests that the boot starts
		return nil
	}
	onboots, haGuests := s.autostartsToDisable()
	err := forGuestsByNode(ctx, onboots, func(ctx context.Context, g guest.Guest) error {
		return runOn(ctx, t, g.Node, "turn off onboot of "+g.String(), disableOnbootCommand(g))
	})
	for _, g := range haGuests {
		err = errors.Join(err, setHAState(ctx, t, s.site.From, g.SID(), "stopped"))
	}
	return err
}

// setNoout sets Ceph's noout flag through the node via. It records the flag first, so that cluster_start unsets it.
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
