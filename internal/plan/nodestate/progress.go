package nodestate

import (
	"cmp"
	"maps"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
)

// DrainID is the ID of the change that writes a node's drain record, and of its undo.
func DrainID(node string) string { return node + "/ledger" }

// Progress derives the states of drained nodes from the events of one run. It is used when a node cannot be read. The
// zero value is ready to use. An ordinary upgrade of a node goes like this:
//
//	event                                   state
//	the drain record is written             Draining
//	the drain step completes                Drained
//	the installation starts                 Installing
//	the installation ends                   Upgraded (RolledBack in a rollback, HalfInstalled after a failure)
//	the reboot starts                       Rebooting
//	the reboot ends                         Upgraded again
//	the drain record is deleted or undone   still Upgraded, and back in service
//
// Changes on a node without a drain record are ignored.
type Progress struct {
	nodes   map[string]nodeProgress
	modules map[string]string // by step; only for the steps that drain or roll back
}

type nodeProgress struct {
	run     string // the run that has written the drain record; "" once the record is gone
	inPlace bool   // the node keeps its guests, and so stays in service
	phase   State  // the state of unfinished work, or noPhase
	result  State  // what the last complete installation has left; shown if there is no phase

	change string // the ID of the last installation or reboot that has started
	before State  // the phase to restore if that change fails without any effect
}

// noPhase means that no work on the node is unfinished.
const noPhase State = ""

func (n nodeProgress) hasDrainRecord() bool { return n.run != "" }

func (p Progress) drainsOrRollsBack(step string) bool { return p.modules[step] != "" }

// Clone returns an independent copy.
func (p Progress) Clone() Progress {
	return Progress{nodes: maps.Clone(p.nodes), modules: maps.Clone(p.modules)}
}

// StartStep notes the module of a step that drains a node or rolls its packages back. It ignores other steps.
func (p *Progress) StartStep(step, moduleName string) {
	if moduleName != "drain" && moduleName != rollbacks.Module {
		return
	}
	if p.modules == nil {
		p.modules = map[string]string{}
		p.nodes = map[string]nodeProgress{}
	}
	p.modules[step] = moduleName
}

// StartChange notes that a run begins a change. inPlace says that the change's host is upgraded without a drain.
func (p *Progress) StartChange(run, step string, c module.Change, inPlace bool) {
	if node, retired := strings.CutSuffix(c.ID, "/retired"); retired {
		delete(p.nodes, node)
	}
	n := p.nodes[c.Host]
	if !n.hasDrainRecord() {
		if c.ID == DrainID(c.Host) && p.drainsOrRollsBack(step) {
			n = nodeProgress{run: run, result: n.result, inPlace: inPlace}
			if !inPlace {
				n.phase = Draining
			}
			p.nodes[c.Host] = n
		}
		return
	}
	n.before = n.phase
	switch name := strings.TrimPrefix(c.ID, c.Host+"/"); {
	case name == "upgrade", name == "configure": // the changes that install packages
		n.phase, n.change = Installing, c.ID
	case c.Action == module.Reboot:
		n.phase, n.change = Rebooting, c.ID
	default:
		return
	}
	p.nodes[c.Host] = n
}

// Ending says how a change has ended.
type Ending struct {
	Failed    bool
	Untouched bool // it failed before it changed anything
	GoesOn    bool // the run ended first, so the change may still be running on the host
}

// EndChange notes the end of a change.
func (p *Progress) EndChange(step, host, id string, e Ending) {
	n := p.nodes[host]
	if !n.hasDrainRecord() {
		return
	}
	if recordDeleted := id == host+"/forget" && !e.Failed; recordDeleted {
		p.nodes[host] = nodeProgress{result: n.result}
	} else if id == n.change {
		p.nodes[host] = n.afterChange(e, p.modules[step])
	}
}

// afterChange returns the node's progress once its installation or reboot has ended.
func (n nodeProgress) afterChange(e Ending, moduleName string) nodeProgress {
	switch {
	case e.Untouched:
		n.phase = n.before
	case e.Failed:
		// The phase stays if the work may still complete, which a reboot always may.
		if n.phase == Installing && !e.GoesOn {
			n.phase = HalfInstalled
		}
	case n.phase == Rebooting:
		n.phase = noPhase
	case moduleName == rollbacks.Module:
		n.phase, n.result = noPhase, RolledBack
	default:
		n.phase, n.result = noPhase, Upgraded
	}
	return n
}

// CompleteStep notes that a step has succeeded on a host.
func (p *Progress) CompleteStep(step, host string) {
	if n := p.nodes[host]; n.phase == Draining && p.drainsOrRollsBack(step) {
		n.phase = Drained
		p.nodes[host] = n
	}
}

// CompleteUndo notes that a temporary change is reverted.
func (p *Progress) CompleteUndo(host, id string) {
	if n, drained := p.nodes[host]; drained && id == DrainID(host) {
		p.nodes[host] = nodeProgress{result: n.result}
	}
}

// List returns the states of some nodes; nil if the run has worked on none of them.
func (p Progress) List(names []string) Nodes {
	for _, name := range names {
		if _, drained := p.nodes[name]; drained {
			return lists.Map(names, p.node)
		}
	}
	return nil
}

func (p Progress) node(name string) Node {
	n := p.nodes[name]
	outOfService := n.hasDrainRecord() && !n.inPlace
	fallback := InService
	if outOfService {
		fallback = Drained
	}
	return Node{Name: name, State: cmp.Or(n.phase, n.result, fallback), Run: n.run, OutOfService: outOfService}
}
