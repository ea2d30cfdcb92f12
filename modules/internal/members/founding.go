package members

import (
	"fmt"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// Founding is the intent of a change that creates a cluster: the cluster's name.
type Founding string

// RefuseOtherName refuses a task that looks for a cluster by another name than an earlier task gives it. The run would create
// the cluster, whose name cannot be changed, and then fail.
func RefuseOtherName(t module.Target, gate, name string) module.Refusals {
	created, found := forecast.Last[Founding](forecast.Of(t))
	if !found || string(created) == name {
		return nil
	}
	problem := checks.Problem{Check: "inventory", Node: t.Cluster().Nodes[0], Subject: "cluster_name"}
	return accept.RefuseProblem(t, accept.PolicyOf(t), problem, &module.Refusal{
		Gate: gate, Saw: fmt.Sprintf("an earlier task creates the cluster %q, but this task needs a cluster named %q", created, name),
		Want: "one name for the cluster",
		Fix:  fmt.Sprintf("remove the argument \"name\" from cluster_create, and \"cluster\" from the other tasks. The label of the cluster block, %q, is then the name", t.Cluster().Name),
	})
}
