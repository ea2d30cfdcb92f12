package major

import (
	"context"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/boot"
	"github.com/pxrun/pxrun/internal/pve/major"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/sourcegraph/conc/iter"
)

// surveys examine the nodes that still have the packages of Proxmox VE 8. Repairs are made in this order.
func surveys() []major.Survey {
	return []major.Survey{major.Checklist, major.Settings, major.Guests, major.Incompatible, major.BackupJobs, major.Packages, boot.Survey()}
}

const upgradeGate = "upgrade to Proxmox VE 9"

// surveyedNode is what the surveys found on a node.
type surveyedNode struct {
	name  string
	stage major.Stage
	// outside marks a node that the task leaves out, as --limit does. Only its stage is known.
	outside  bool
	backedUp bool
	findings []major.Finding
	stopped  major.Unexamined
	// unreadable has a refusal for each survey that gave no answer.
	unreadable module.Refusals
}

// surveyCommands are the same for major_check and major_prepare, so that a plan runs them once for both.
func surveyCommands() []transport.Command {
	commands := []transport.Command{major.StageProbe, major.BackupProbe}
	for _, s := range surveys() {
		commands = append(commands, s.Command)
	}
	return commands
}

func surveyProbes[A any](t module.Target, _ A) []module.Probe {
	var probes []module.Probe
	for _, h := range t.Hosts() {
		for _, c := range surveyCommands() {
			probes = append(probes, module.Probe{Host: h.Name, Command: c})
		}
	}
	return probes
}

// surveyNodes examines all hosts of the task at once, in one round trip.
func surveyNodes(ctx context.Context, t module.Target) ([]surveyedNode, error) {
	nodes, err := iter.Mapper[inventory.Host, surveyedNode]{MaxGoroutines: 64}.MapErr(t.Hosts(), func(h *inventory.Host) (surveyedNode, error) {
		conn, err := t.Conn(ctx, h.Name)
		if err != nil {
			return surveyedNode{}, err
		}
		results, err := conn.Batch(ctx, surveyCommands())
		if err != nil {
			return surveyedNode{}, err
		}
		return judgeSurveys(h.Name, results), nil
	})
	if err != nil {
		return nil, err
	}
	nodes = append(nodes, outsideNodes(ctx, t)...)
	stages := lists.Map(nodes, func(n surveyedNode) major.Stage { return n.stage })
	for i, n := range nodes {
		// Updates of 8 that appear once the run has its versions are no reason to leave the cluster mixed.
		pinned := hasVersions(t, n.name)
		nodes[i].findings = slices.DeleteFunc(n.findings, func(f major.Finding) bool {
			return major.SelfInflicted(f, n.stage, stages) || pinned && f.PendingUpdates()
		})
	}
	return nodes, nil
}

// hasVersions reports whether the run has fixed what it installs on a host.
func hasVersions(t module.Target, host string) bool {
	_, pinned := t.Upgrade().PinnedPackages("major_install", host)
	return pinned
}

// outsideNodes reads the stages of the cluster's other nodes. One that does not answer counts as Old, which excuses nothing.
func outsideNodes(ctx context.Context, t module.Target) []surveyedNode {
	if t.Cluster() == nil {
		return nil
	}
	var nodes []surveyedNode
	for _, name := range t.Cluster().Nodes {
		if !slices.ContainsFunc(t.Hosts(), func(h inventory.Host) bool { return h.Name == name }) {
			nodes = append(nodes, surveyedNode{name: name, stage: major.Old, outside: true})
		}
	}
	iter.Iterator[surveyedNode]{MaxGoroutines: 64}.ForEach(nodes, func(n *surveyedNode) {
		if conn, err := t.Conn(ctx, n.name); err == nil {
			r, _ := conn.Run(ctx, major.StageProbe)
			n.stage, _ = major.ParseStage(r)
		}
	})
	return nodes
}

// judgeSurveys reads the results of surveyCommands.
func judgeSurveys(host string, results []transport.Result) surveyedNode {
	n := surveyedNode{name: host, stage: major.Old, backedUp: results[1].Out() != ""}
	stage, err := major.ParseStage(results[0])
	if err != nil {
		n.unreadable = module.Refusals{unreadableRefusal(host, "release", err)}
		return n
	}
	if n.stage = stage; stage != major.Old && stage != major.Switched {
		return n
	}
	for i, s := range surveys() {
		r := results[2+i]
		findings, err := s.Judge(r.Stdout)
		if err == nil && s.Subject == major.Guests.Subject {
			n.stopped, err = major.ParseUnexamined(r)
		}
		if err != nil {
			n.unreadable = append(n.unreadable, unreadableRefusal(host, s.Subject, err))
			continue
		}
		n.findings = append(n.findings, findings...)
	}
	return n
}

func unreadableRefusal(host, subject string, err error) *module.Refusal {
	return &module.Refusal{Host: host, Gate: upgradeGate, Saw: fmt.Sprintf("cannot evaluate the %s: %v", subject, err), Want: "a complete response from every node"}
}

// partlySurveyed reports whether a name may belong to a node whose findings are not known: it is past the start, or left out.
func partlySurveyed(nodes []surveyedNode) bool {
	return slices.ContainsFunc(nodes, func(n surveyedNode) bool { return n.stage != major.Old || n.outside || len(n.unreadable) > 0 })
}
