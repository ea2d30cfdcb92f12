package engine

import (
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/traits"
)

// Planning a file again is harmless, but running a command again may not be. A resume therefore needs to know the kind of each
// task (the type node). The engine knows no module by name, so it goes by the footprint, which says what a task reads and writes:
//
//	traits.Nothing   nothing at all
//	traits.Listed    only the paths that the task names
//	traits.System    the host's files, units, packages and accounts
//	traits.Anything  whatever the user's own command or script may touch
//
// A footprint f depends on the task's arguments, which may, for example, declare a command read-only.

// isRead reports whether a footprint belongs to a read-only command.
func isRead(f traits.Footprint) bool { return f.Reads == traits.Anything && f.Writes == traits.Nothing }

// isUnguardedCommand reports whether a footprint belongs to a command that writes, and has neither `creates` nor `unless`.
func isUnguardedCommand(f traits.Footprint) bool {
	return f.Writes == traits.Anything && !f.HasGuard()
}

// declaresState reports whether a task compares the host with a desired state, such as "nginx is running". A command does not
// count, even if its `creates` reads the host.
func (n *node) declaresState(f traits.Footprint) bool {
	return n.spec.Purpose == module.State && f.Reads == traits.System && !f.IsCommand
}

// isImperative reports whether a task writes without such a comparison, as "restart nginx" does. If args is nil, the module's
// default arguments apply.
func (n *node) isImperative(args any) bool {
	f := n.footprint(args)
	isCheckOrDrain := !n.affectsLaterTasks()
	return !isCheckOrDrain && f.Writes != traits.Nothing && !n.declaresState(f)
}

// The next four functions depend only on the task's module. A general module is one that is not specific to Proxmox VE.

// writesFiles reports whether the module writes only the paths that the task names, and performs no action such as a command.
func (n *node) writesFiles() bool {
	return !n.performsAction() && n.footprintOfModule().Writes == traits.Listed
}

// managesFile narrows writesFiles to the general modules that also compare the file with a desired state, such as file,
// template and line.
func (n *node) managesFile() bool {
	return n.usesGeneralModule() && n.writesFiles() && n.declaresState(n.footprintOfModule())
}

// changesMoreThanFiles reports whether the task runs a command, or manages something like a service or a package.
func (n *node) changesMoreThanFiles() bool {
	return n.usesGeneralModule() && !n.writesFiles() && n.affectsLaterTasks()
}

// isAssertion reports whether the task only tests a condition, as the module assert does.
func (n *node) isAssertion() bool {
	return n.usesGeneralModule() && n.spec.Purpose == module.Check && n.footprintOfModule().Writes == traits.Nothing
}

// The last two functions depend on where the task is written.

// isUserTask reports whether the task is neither in a built-in runbook nor in a hook. A resume asks the user about such tasks.
func (n *node) isUserTask() bool {
	isInBuiltInRunbook := n.task.Procedure != ""
	return !isInBuiltInRunbook && !n.isHookTask()
}

// isHookTask reports whether the task is in a hook, or runs between the hosts of a rolling block.
func (n *node) isHookTask() bool { return n.task.Aside }
