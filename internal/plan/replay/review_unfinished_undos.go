package replay

// A Lua script registers the undo "unmount", mounts a disk, and fails. Then the undo fails too, or pxrun is killed while the
// undo runs. The journal cannot show whether the disk is still mounted, so the resume asks the user.

// reviewUnfinishedUndos raises a doubt about each change that the script has finished since it registered such an undo.
func (r *reviewer) reviewUnfinishedUndos() {
	if noWorkRemains := len(r.predictedResume.plannedChanges()) == 0; noWorkRemains {
		return
	}
	for _, registeredAt := range r.past.unfinishedUndos {
		r.past.markCommandsUndone(registeredAt, false) // for commands within a failed task() call; false means "perhaps undone"
		for _, c := range r.recordedCalls {
			wouldBeSkipped := r.isFinishedChange(c) && !c.invalidated
			if wouldBeSkipped && c.position > registeredAt {
				c.facts.MayHavePrepared = true // This fact leads to the question.
			}
		}
	}
}
