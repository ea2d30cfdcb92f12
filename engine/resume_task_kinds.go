package engine

import (
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/traits"
)

// A resume treats tasks (nodes) by their kind: planning a file again is harmless, but running a command again may not be.
// The engine knows no module by name, so this file derives the kind from the task's footprint: what it reads and writes.
// A general module is one that is not specific to Proxmox VE, such as command, file or service.

// isRead reports whether a footprint belongs to a read-only command of the site, which may read anything and writes
// nothing.
func isRead(f traits.Footprint) bool { return f.Reads == traits.Anything && f.Writes == traits.Nothing }

// isUnguardedCommand reports whether a footprint belongs to a command without a guard, that is, without creates or
// unless.
func isUnguardedCommand(f traits.Footprint) bool {
	return f.Writes == traits.Anything && !f.HasGuard()
}

// declaresState reports whether a task with this footprint brings a file, a unit or the like to a state. A command with
// `creates` also reads the system, so commands are excluded explicitly.
func (n *node) declaresState(f traits.Footprint) bool {
	return n.spec.Purpose == module.State && f.Reads == traits.System && !f.IsCommand
}

// isImperative reports whether a task acts whatever the state is, as a command or a restart does. Checks and drains
// do not count (affectsLaterTasks). If args is nil, the module's default arguments apply.
func (n *node) isImperative(args any) bool {
	f := n.footprint(args)
	return n.affectsLaterTasks() && f.Writes != traits.Nothing && !n.declaresState(f)
}

// writesFiles reports whether a task declares the state of the paths that it names.
func (n *node) writesFiles() bool {
	return !n.performsAction() && n.footprintOfModule().Writes == traits.Listed
}

// managesFile reports whether the task declares the state of a file, as the modules file, template and line do.
func (n *node) managesFile() bool {
	return n.usesGeneralModule() && n.writesFiles() && n.declaresState(n.footprintOfModule())
}

// isAssertion reports whether the task only tests a condition, as the module assert does.
func (n *node) isAssertion() bool {
	return n.usesGeneralModule() && n.spec.Purpose == module.Check && n.footprintOfModule().Writes == traits.Nothing
}

// isUserTask reports whether the task is of the kind that a resume asks about.
func (n *node) isUserTask() bool {
	isBuiltIn := n.task.Procedure != "" // the path of the built-in runbook around the task
	return !isBuiltIn && !n.isHookTask()
}

// isHookTask reports whether the task is in a hook, or runs between the hosts of a rolling block.
func (n *node) isHookTask() bool { return n.task.Aside }

// changesMoreThanFiles reports whether the task runs a command, or manages something like a service or a package.
func (n *node) changesMoreThanFiles() bool {
	return n.usesGeneralModule() && !n.writesFiles() && n.affectsLaterTasks()
}
