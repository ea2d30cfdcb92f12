package infra

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve/guest"
)

// Check is the name in the catalogue.
const Check = "infrastructure"

// Fate is what happens to a guest while a node is out.
type Fate int

// The fates.
const (
	Off      Fate = iota // it does not run
	Runs                 // without interruption, also through a live migration
	Restarts             // on another node, before any guest stops
	Stops                // pxrun shuts it down in order
	WithNode             // its node's shutdown stops it, in the configured order
	Dies                 // its node loses power
)

// Harm is a reason not to let a server go down.
type Harm struct {
	module.Diagnosis
	// Node is the server's node. Server is the zero value if that node itself is the server.
	Node    string
	Server  guest.Guest
	Clients []guest.Guest
	Problem checks.Problem
	// MustStay says that there is no harm if the server goes down with its node, whose boot starts it.
	MustStay bool
	// MayPass says that the harm comes from a failed read, which may succeed later.
	MayPass bool
}

// Outage is what a cluster loses with some guests.
type Outage struct {
	// Arbiter names the guest without which the QDevice does not vote, if that guest goes down.
	Arbiter string
	// Backups says that a storage for backups goes down.
	Backups bool
	Harms   []Harm
}

// WithHarms adds the harms whose problems the outage does not have yet.
func (o Outage) WithHarms(harms ...Harm) Outage {
	for _, h := range harms {
		if !slices.ContainsFunc(o.Harms, func(known Harm) bool { return known.Problem.Name() == h.Problem.Name() }) {
			o.Harms = append(slices.Clip(o.Harms), h)
		}
	}
	return o
}

// Without is Judge for one node: fate is asked only for the guests that run there.
func (s Servers) Without(node string, fate func(guest.Guest) Fate) Outage {
	return s.Judge(func(g guest.Guest) Fate {
		switch {
		case !mayRun(s.site, g):
			return Off
		case g.Node != node:
			return Runs
		}
		return fate(g)
	})
}

// Judge finds what the fates of all guests cost. Guests that stop must be on one node, or stop in common stages.
func (s Servers) Judge(fate func(guest.Guest) Fate) (o Outage) {
	for _, server := range s.Guests() {
		own := fate(server)
		if own == Off || own == Runs {
			continue
		}
		if own != Restarts && s.Has(server.ID, QDevice) {
			o.Arbiter = server.String()
		}
		o.Backups = o.Backups || s.HoldsBackups(server.ID)
		clients := lists.Filter(s.site.Guests, func(g guest.Guest) bool {
			return g.ID != server.ID && s.NeedsToRun(g, server.ID) && !stopsFirst(g, fate(g), server, own)
		})
		if len(clients) > 0 {
			o.Harms = append(o.Harms, s.abandoned(server, clients))
		}
		if s.Circular(server) {
			o.Harms = append(o.Harms, s.Cycle(server))
		}
		if s.locksOut(server, own) {
			o.Harms = append(o.Harms, s.lockout(server))
		}
	}
	return o
}

func stopsFirst(client guest.Guest, fate Fate, server guest.Guest, serverFate Fate) bool {
	switch fate {
	case Off, Dies:
		return true
	case Stops:
		return serverFate != Restarts
	case WithNode:
		return serverFate == WithNode && server.Startup.Configured().Compare(client.Startup.Configured()) < 0
	default:
		return false
	}
}

// locksOut reports whether pxrun would need a server to start that server. Open connections need no names.
func (s Servers) locksOut(server guest.Guest, fate Fate) bool {
	returns := server.OnBoot || fate == Restarts || (fate == Dies && server.ByHA())
	if !returns {
		return s.Has(server.ID, NetworkAccess, SoleDNS)
	}
	return fate == Stops && s.Has(server.ID, NetworkAccess)
}

func harmOf(server guest.Guest, topic string) Harm {
	problem := checks.Problem{Check: Check, Subject: fmt.Sprintf("%s%d:%s", server.Kind, server.ID, topic)}
	return Harm{Node: server.Node, Server: server, Problem: problem, Diagnosis: module.Diagnosis{
		Look: fmt.Sprintf("%s config %d", server.Kind.Tool(), server.ID),
	}}
}

func (s Servers) abandoned(server guest.Guest, clients []guest.Guest) Harm {
	h := harmOf(server, "clients")
	h.Clients = clients
	h.Saw = fmt.Sprintf("%s provides %s, and would go down while its clients are running: %s",
		server, s.Provides(server.ID), strings.Join(lists.Map(clients, guest.Guest.String), ", "))
	h.Want = "clients that stop before their server"
	h.Fix = "shut the clients down yourself. Alternatively, keep the clients on the server's node, and drain that node with the guest policy \"shutdown\" " +
		"for the server and the clients"
	return h
}

// Cycle is the harm of stopping a Circular server.
func (s Servers) Cycle(server guest.Guest) Harm {
	h := harmOf(server, "cycle")
	h.Saw = fmt.Sprintf("%s could not start again: it provides %s, and needs this service itself to start, directly or through "+
		"another guest", server, s.Provides(server.ID))
	h.Want = "a server that can start while its own services are down"
	h.Fix = "move the guest's disks to another storage, and eject its ISO images"
	return h
}

func (s Servers) lockout(server guest.Guest) Harm {
	h := harmOf(server, "access")
	h.Saw = fmt.Sprintf("%s provides %s, so pxrun could not connect to start the guest again", server, s.Provides(server.ID))
	h.Want = "a guest that starts again without pxrun"
	h.Fix = "enable onboot for the guest, or specify the nodes by IP address in the site"
	if s.Has(server.ID, NetworkAccess) {
		h.MustStay = server.Autostarts()
		h.Fix = "enable onboot for the guest and set its guest policy to \"leave\". Alternatively, run pxrun on a host in the nodes' own network"
	}
	return h
}
