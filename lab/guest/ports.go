package guest

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/lab/internal/pvecfg"
)

// Ports calls found for each network device of the node's running guests, with the time of the guest's start on the lab's clock.
// found must not call the guests.
func (h *Host) Ports(found func(name, bridge string, since time.Duration)) {
	h.TaggedPorts(func(name, bridge, _ string, since time.Duration) { found(name, bridge, since) })
}

// TaggedPorts is Ports with the VLAN tag of each; "" is none.
func (h *Host) TaggedPorts(found func(name, bridge, tag string, since time.Duration)) {
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(h.running)) {
		i, prefix := h.running[id], "veth"
		if i.k == vm {
			prefix = "tap"
		}
		for _, key := range slices.Sorted(maps.Keys(i.conf.Values)) {
			number, ok := strings.CutPrefix(key, "net")
			if nic := pvecfg.Properties(i.conf.Values[key]); ok && nic["bridge"] != "" {
				found(fmt.Sprintf("%s%di%s", prefix, id, number), nic["bridge"], nic["tag"], i.started)
			}
		}
	}
}
