package lua

import "context"

// clusterObject is the cluster in a script.
type clusterObject struct{ Cluster }

// Class is that of clusters.
func (clusterObject) Class() string { return "cluster" }

// String is its name.
func (c clusterObject) String() string { return c.Name() }

// The fields of what a cluster tells.
var (
	voteFields = []Param{
		{Name: "quorate", Type: typeBool, Doc: "whether the cluster has quorum"},
		{Name: "total", Type: typeNumber, Doc: "the current number of votes"},
		{Name: "expected", Type: typeNumber, Doc: "the expected votes"},
		{Name: "needed", Type: typeNumber, Doc: "the number of votes required for quorum"},
		{Name: "bearable", Type: typeNumber, Doc: "how many more node failures the cluster tolerates in the worst case; -1 without quorum"},
	}
	guestFields = []Param{
		{Name: "id", Type: typeNumber, Doc: "the guest's ID"},
		{Name: "kind", Type: typeText, Doc: "\"vm\" or \"ct\""},
		{Name: "name", Type: typeText, Doc: "the guest's name"},
		{Name: "node", Type: typeText, Doc: "the guest's current node"},
		{Name: "status", Type: typeText, Doc: "\"running\", \"stopped\", …; up to 10 s old in read-only scripts, and current in other scripts; " +
			"empty if the cluster has received no status for five minutes"},
		{Name: "tags", Type: typeTexts, Doc: "the guest's tags"},
		{Name: "pool", Type: typeText, Doc: "the guest's pool; empty if none"},
		{Name: "lock", Type: typeText, Doc: "such as \"backup\"; empty if none"},
		{Name: "template", Type: typeBool, Doc: "whether the guest is a template"},
		{Name: "ha", Type: typeBool, Doc: "whether the HA manager manages the guest"},
		{Name: "memory", Type: typeNumber, Doc: "the memory in bytes (guest:set takes MiB)"},
		{Name: "cores", Type: typeNumber, Doc: "the total number of vCPUs (guest:set takes the cores per socket)"},
	}
	cephFields = []Param{
		{Name: "health", Type: typeText, Doc: "\"HEALTH_OK\", \"HEALTH_WARN\", \"HEALTH_ERR\", or \"unknown\""},
		{Name: "checks", Type: typeTexts, Doc: "the failing health checks"},
		{Name: "mons", Type: typeNumber, Doc: "monitors"},
		{Name: "mons_in_quorum", Type: typeNumber, Doc: "monitors in quorum"},
		{Name: "osds", Type: typeNumber, Doc: "OSDs"},
		{Name: "osds_up", Type: typeNumber, Doc: "OSDs that are up"},
		{Name: "osds_in", Type: typeNumber, Doc: "OSDs that are in"},
		{Name: "pgs", Type: typeNumber, Doc: "placement groups"},
		{Name: "pgs_not_clean", Type: typeText, Doc: "the placement groups that are not active+clean, by state; empty if all are clean"},
		{Name: "total", Type: typeNumber, Doc: "the capacity of all OSDs, in bytes"},
		{Name: "used", Type: typeNumber, Doc: "the used capacity, in bytes"},
	}
	haFields = []Param{
		{Name: "master", Type: typeText, Doc: "the node that is the HA master"},
		{Name: "resources", Type: typeNumber, Doc: "the number of HA resources"},
		{Name: "states", Type: typeTable, Doc: "how many services are in each state"},
		{Name: "maintenance", Type: typeTexts, Doc: "nodes in maintenance"},
		{Name: "age", Type: typeNumber, Doc: "the age of the HA status, in seconds"},
	}
	nodeFields = []Param{
		{Name: "name", Type: typeText, Doc: "the node's name"},
		{Name: "online", Type: typeBool, Doc: "whether the cluster reports the node as online"},
		{Name: "quorate", Type: typeBool, Doc: "whether the node has quorum"},
		{Name: "version", Type: typeText, Doc: "the Proxmox VE version; empty if the node did not respond"},
		{Name: "kernel", Type: typeText, Doc: "the running kernel"},
		{Name: "votes", Type: typeNumber, Doc: "the node's votes"},
		{Name: "guests", Type: typeNumber, Doc: "the number of guests on the node"},
		{Name: "error", Type: typeText, Doc: "the error from reading the node; empty on success"},
	}
	findingFields = []Param{
		{Name: "severity", Type: typeText, Doc: "\"critical\", \"warning\" or \"info\""},
		{Name: "node", Type: typeText, Doc: "the node; empty if the problem affects the whole cluster"},
		{Name: "check", Type: typeText, Doc: "the short name of the check"},
		{Name: "saw", Type: typeText, Doc: "a description of the problem"},
		{Name: "remedy", Type: typeText, Doc: "how to fix the problem"},
		{Name: "problem", Type: typeText, Doc: "the name to use when you accept the problem"},
		{Name: "accepted", Type: typeText, Doc: "the reason for accepting the problem; empty if it is not accepted"},
	}
)

func clusterClass() Class {
	method := func(name, doc, kind string, returns Param, get func(ctx context.Context, c Cluster) (Value, error)) Func {
		returns.Name, returns.Type = name, kind
		return Func{
			Name: name, Doc: doc, Returns: []Param{returns}, Errors: "no node can be read", Example: "local " + name + " = cluster():" + name + "()",
			Call: func(ctx context.Context, args []Value) ([]Value, error) {
				v, err := get(ctx, args[0].(clusterObject).Cluster)
				return []Value{v}, err
			},
		}
	}
	maybe := func(m map[string]Value, err error) (Value, error) {
		if m == nil || err != nil {
			return nil, err
		}
		return m, nil
	}
	return Class{
		Name: "cluster", Doc: "The cluster of the run. Each method call reads the cluster's current state.",
		Fields: []Field{{Param{Name: "name", Type: typeText, Doc: "the cluster's name"}, func(o Object) Value { return o.(clusterObject).Name() }}},
		Methods: []Func{
			method("votes", "The votes and the quorum.", typeTable, Param{Doc: "the votes", Fields: voteFields},
				func(ctx context.Context, c Cluster) (Value, error) { return maybe(c.Votes(ctx)) }),
			clusterGuests(), clusterGuest(), clusterAPI(), clusterBackups(),
			method("ceph", "The status of Ceph; nil if the cluster has no Ceph.", typeTable, Param{Optional: true, Doc: "the status", Fields: cephFields},
				func(ctx context.Context, c Cluster) (Value, error) { return maybe(c.Ceph(ctx)) }),
			method("ha", "The status of the HA manager; nil if there are no HA resources.", typeTable, Param{Optional: true, Doc: "the status", Fields: haFields},
				func(ctx context.Context, c Cluster) (Value, error) { return maybe(c.HA(ctx)) }),
			method("snapshot", "The complete state of the cluster, as `pxrun status` reports it.", typeTable, Param{Doc: "the cluster", Fields: []Param{
				{Name: "votes", Type: typeTable, Doc: "the votes", Fields: voteFields},
				{Name: "nodes", Type: "table[]", Doc: "the nodes", Fields: nodeFields},
				{Name: "ceph", Type: typeTable, Optional: true, Doc: "nil without Ceph", Fields: cephFields},
				{Name: "ha", Type: typeTable, Optional: true, Doc: "nil without HA resources", Fields: haFields},
				{Name: "findings", Type: "table[]", Doc: "problems, the most severe first", Fields: findingFields},
			}}, func(ctx context.Context, c Cluster) (Value, error) { return maybe(c.Snapshot(ctx)) }),
		},
	}
}
