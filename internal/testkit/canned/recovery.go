package canned

// InRecovery makes the task's runbook a recovery.
func InRecovery(c *Cluster) { c.Target.Declared["restore"] = recoveryStep{} }

type recoveryStep struct{}

// Recovers implements depends.Recoverer.
func (recoveryStep) Recovers() bool { return true }
