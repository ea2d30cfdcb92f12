package guest

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/lab/internal/pvecfg"
)

// Ports calls found for each network device of the node's running guests, with the lab's time when it was plugged in.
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
		cards := map[string]pluggedCard{}
		for key, value := range i.conf.Values {
			cards[key] = pluggedCard{value, i.started}
		}
		maps.Copy(cards, i.replugged)
		for _, key := range slices.Sorted(maps.Keys(cards)) {
			number, ok := strings.CutPrefix(key, "net")
			if nic := pvecfg.Properties(cards[key].value); ok && nic["bridge"] != "" {
				found(fmt.Sprintf("%s%di%s", prefix, id, number), nic["bridge"], nic["tag"], cards[key].since)
			}
		}
	}
}

// pluggedCard is the option of a network card, and when its port was put on the bridge.
type pluggedCard struct {
	value string
	since time.Duration
}

// replug gives a running guest a network card; "" takes it away.
func (h *Host) replug(id int, key, value string) {
	card := pluggedCard{value, h.m.Clock().Elapsed()}
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	i := h.running[id]
	if i == nil {
		return
	}
	if i.replugged == nil {
		i.replugged = map[string]pluggedCard{}
	}
	i.replugged[key] = card
}
