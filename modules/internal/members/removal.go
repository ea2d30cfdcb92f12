package members

import (
	"maps"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// Removal is the intent of the change that removes a node from the cluster: the node's name.
type Removal string

// ForeseeRemovals takes the nodes that earlier tasks of the plan remove out of the states' corosync.conf. A removal also
// ends a QDevice, unless the number of remaining nodes is even.
func ForeseeRemovals(t module.Target, states []pve.NodeState) []pve.NodeState {
	for _, node := range forecast.Each[Removal](forecast.Of(t)) {
		for i := range states {
			s := &states[i]
			if s.Conf == nil {
				continue
			}
			conf := *s.Conf // other tasks may share the original
			conf.Nodes = lists.Filter(conf.Nodes, func(n pve.ConfNode) bool { return n.Name != string(node) })
			if conf.Device != nil && len(conf.Nodes)%2 != 0 {
				conf.Device, s.DeviceStore = nil, false
				s.Units = maps.Clone(s.Units)
				delete(s.Units, "corosync-qdevice")
			}
			s.Conf = &conf
		}
	}
	return states
}
