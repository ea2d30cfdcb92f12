package engine

import "github.com/pxrun/pxrun/engine/module"

// Urgent reports whether the runbook begins with a task that cannot wait: see module.Urgency. Only arguments that are known
// before any host is asked count.
func (rb *Runbook) Urgent() bool {
	if len(rb.Steps) == 0 || rb.Cluster == nil || len(rb.Cluster.Nodes) == 0 {
		return false
	}
	first, ok := rb.Steps[0].(*Task)
	if !ok || first.When != nil || first.Items != nil || first.NeedsFacts || first.Args == nil {
		return false
	}
	if _, canBeUrgent := first.Module.NewArgs().(module.Urgency); !canBeUrgent {
		return false
	}
	host, _ := rb.Site.Host(rb.Cluster.Nodes[0])
	args, unknown, problems := first.Args(Scope{Host: &host})
	u, ok := args.(module.Urgency)
	return ok && unknown == nil && !problems.HasErrors() && u.Urgent()
}
