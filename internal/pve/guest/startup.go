package guest

import (
	"cmp"
	"math"
	"time"

	"github.com/pxrun/pxrun/internal/pve/config"
)

// Startup is a guest's option startup, as startall and stopall use it (pve-manager 9.2.11, API2/Nodes.pm).
type Startup struct {
	// Order counts only if Ordered is set: 0 is a valid order.
	Order   int
	Ordered bool
	// Up is waited after the guest's start. Down is the timeout of its shutdown; 0 leaves that to the caller.
	Up, Down time.Duration
}

func parseStartup(text string) Startup {
	p := config.ParseProperties(text, "order")
	seconds := func(key string) time.Duration { return time.Duration(max(number(p[key], 0), 0)) * time.Second }
	order := number(p["order"], -1)
	return Startup{Order: max(order, 0), Ordered: order >= 0, Up: seconds("up"), Down: seconds("down")}
}

// Rank is the place in the start order. Guests without an order start last, and stop first.
func (s Startup) Rank() int {
	if !s.Ordered {
		return math.MaxInt
	}
	return s.Order
}

// StartOrder compares guests by the order in which Proxmox VE starts them. It stops them in the reverse order.
func StartOrder(a, b Guest) int {
	return cmp.Or(cmp.Compare(a.Startup.Rank(), b.Startup.Rank()), cmp.Compare(a.ID, b.ID))
}

// Paused reports whether a VM has a process that does not execute. qm shutdown refuses such a VM (qemu-server 9.2.6,
// QemuServer.pm, vm_is_paused).
func (g Guest) Paused() bool {
	return g.Kind == VM && g.Lock == "" && (g.Status == "paused" || g.Status == "suspended" || g.Status == "prelaunch")
}
