package engine

import (
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/claim"
	"github.com/pxrun/pxrun/internal/plan/traits"
)

// A footprint says how much of a host a task (node) reads and writes, from a few listed paths up to anything. This file converts
// footprints to the types with which package certainty finds out whether one task may affect another.

// usesGeneralModule reports whether the task uses a general-purpose module, such as those for commands and files, rather than
// a module for Proxmox VE objects. The arguments of such a module declare its footprint.
func (n *node) usesGeneralModule() bool {
	n.general.once.Do(func() { _, n.general.is = n.task.Module.NewArgs().(traits.Footprinter) })
	return n.general.is
}

// footprint returns what the task reads and writes with the given arguments, which may be nil. The first source that
// applies decides: the module's own declaration, that of its arguments, or a default for the module's purpose.
func (n *node) footprint(args any) traits.Footprint {
	if f, declared := n.task.Module.(traits.Footprinter); declared {
		return f.Footprint()
	}
	switch {
	case n.usesGeneralModule() && args == nil:
		return footprintOf(n.task.Module.NewArgs())
	case n.usesGeneralModule():
		return footprintOf(args)
	case n.spec.Purpose == module.Check:
		return traits.Footprint{} // checks of the cluster make their own forecasts
	case n.spec.Purpose == module.Procedure:
		return traits.Footprint{Writes: traits.System}
	}
	return traits.Footprint{Reads: traits.Objects, Writes: traits.System}
}

func footprintOf(args any) traits.Footprint {
	if f, declared := args.(traits.Footprinter); declared {
		return f.Footprint()
	}
	return traits.Footprint{}
}

func (n *node) readerOf(host string, f traits.Footprint) certainty.Reader {
	return certainty.Reader{Host: host, Reach: f.Reads, Paths: f.ReadPaths, ClusterWide: n.spec.Scope == module.PerCluster}
}

// changeOf describes what a task with footprint f may write on host. subject is the host for which the task runs. The two
// differ if the task is delegated.
func (b *book) changeOf(n *node, subject, host string, f traits.Footprint) certainty.Change {
	return certainty.Change{
		Task: n.index, Subject: subject, Host: host, OnNode: b.clusterOf(host) != "", Reach: f.Writes, Paths: f.WritePaths,
	}
}

// performsAction reports whether a task does something other than declare a state, such as running a command.
func (n *node) performsAction() bool {
	_, works := n.task.Module.NewArgs().(claim.Imperative)
	return works || n.spec.Purpose != module.State
}

// setFootprint stores what task n reads and writes with these arguments. machine is the plan's host, or its delegate.
func (h *HostPlan) setFootprint(n *node, machine string, args any) {
	h.footprint = n.footprint(args)
	h.whatItReads = n.readerOf(machine, h.footprint)
}
