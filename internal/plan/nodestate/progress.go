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
// zero value is ready to use.
type Progress struct {
	nodes   map[string]nodeProgress
	modules map[string]string // by step; only for the steps that drain or roll back
}

type nodeProgress struct {
	run string // "" once the drain record is gone
	// phase is the state of unfinished work, and result what the last complete installation has left.
	phase, result State
	// change is the ID of the installation or reboot that is running, and before the phase that preceded it.
	change  string
	before  State
	inPlace bool
}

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
	n := p.nodes[c.Host]
	name := strings.TrimPrefix(c.ID, c.Host+"/")
	n.before = n.phase
	switch {
	case n.run == "" && c.ID == DrainID(c.Host) && p.modules[step] != "": // the work on the node begins
		n = nodeProgress{run: run, result: n.result, inPlace: inPlace}
		if !inPlace {
			n.phase = Draining
		}
	case n.run == "":
		return
	case name == "upgrade", name == "configure":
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
	switch {
	case n.run == "":
		return
	case id == host+"/forget" && !e.Failed: // the drain record is deleted, which ends the work on the node
		n = nodeProgress{result: n.result}
	case id != n.change:
		return
	case e.Untouched:
		n.phase = n.before
	case e.Failed && !e.GoesOn && n.phase == Installing:
		n.phase = HalfInstalled
	case e.Failed: // the installation or the reboot may go on
	case n.phase == Rebooting:
		n.phase = ""
	case p.modules[step] == rollbacks.Module:
		n.phase, n.result = "", RolledBack
	default:
		n.phase, n.result = "", Upgraded
	}
	p.nodes[host] = n
}

// CompleteStep notes that a step has succeeded on a host.
func (p *Progress) CompleteStep(step, host string) {
	if n := p.nodes[host]; n.phase == Draining && p.modules[step] != "" {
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
	outOfService := n.run != "" && !n.inPlace
	idle := InService
	if outOfService {
		idle = Drained
	}
	return Node{Name: name, State: cmp.Or(n.phase, n.result, idle), Run: n.run, OutOfService: outOfService}
}
