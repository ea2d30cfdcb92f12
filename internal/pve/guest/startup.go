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
	// Lead, if set, puts a server so many places ahead of the guests with the rank before, whatever its Order.
	Lead   int
	before int
}

func parseStartup(text string) Startup {
	p := config.ParseProperties(text, "order")
	seconds := func(key string) time.Duration { return time.Duration(max(number(p[key], 0), 0)) * time.Second }
	order := number(p["order"], -1)
	return Startup{Order: max(order, 0), Ordered: order >= 0, Up: seconds("up"), Down: seconds("down")}
}

// Rank is the place in the start order. Guests without an order start last, and stop first.
func (s Startup) Rank() int {
	if s.Lead > 0 {
		return s.before
	}
	if !s.Ordered {
		return math.MaxInt
	}
	return s.Order
}

// Compare orders the stages of a start.
func (s Startup) Compare(other Startup) int {
	return cmp.Or(cmp.Compare(s.Rank(), other.Rank()), cmp.Compare(other.Lead, s.Lead))
}

// AheadOf is the same option in the stage just before another.
func (s Startup) AheadOf(other Startup) Startup {
	s.Lead = other.Lead + 1
	s.before = other.Rank()
	return s
}

// Configured is the option without the effect of AheadOf.
func (s Startup) Configured() Startup {
	s.Lead, s.before = 0, 0
	return s
}

// StartOrder compares guests by the order in which Proxmox VE starts them. It stops them in the reverse order.
func StartOrder(a, b Guest) int {
	return cmp.Or(a.Startup.Compare(b.Startup), cmp.Compare(a.ID, b.ID))
}

// Paused reports whether a VM has a process that does not execute. qm shutdown refuses such a VM (qemu-server 9.2.6,
// QemuServer.pm, vm_is_paused).
func (g Guest) Paused() bool {
	return g.Kind == VM && g.Lock == "" && (g.Status == "paused" || g.Status == "suspended" || g.Status == "prelaunch")
}
