package failure

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/infra"
	"github.com/pxrun/pxrun/internal/pve/storage"
)

// isInterrupted reports whether a provider goes down, even if it returns.
func (p *prediction) isInterrupted(s provider) bool {
	if s.guest != nil {
		return p.stops(s.guest)
	}
	return p.interrupts(s.host) || slices.Contains(p.loss.Servers, s.host)
}

// lostProviders starts from the assumption that all are lost, and removes each that works without the rest.
// Servers that need each other to start therefore stay lost.
func (p *prediction) lostProviders() []provider {
	lost := p.disturbedProviders()
	for {
		still := lists.Filter(lost, func(s provider) bool { return p.isLost(s, lost) })
		if len(still) == len(lost) {
			return lost
		}
		lost = still
	}
}

// disturbedProviders are those that stop for any time, and the servers among their clients.
func (p *prediction) disturbedProviders() (disturbed []provider) {
	for {
		more := lists.Filter(p.providers, func(s provider) bool { return p.isInterrupted(s) || p.isLost(s, disturbed) })
		if len(more) == len(disturbed) {
			return disturbed
		}
		disturbed = more
	}
}

func (p *prediction) isLost(s provider, lost []provider) bool {
	switch {
	case lists.Overlap(s.roles, p.loss.Unreachable):
		return true
	case s.guest != nil:
		staysDown := p.stops(s.guest) && p.stopped[s.guest.ID].staysDown()
		staysDown = staysDown || !p.stops(s.guest) && slices.Contains(p.gone, s.guest.Node)
		return staysDown || p.neededAmong(lost, s.guest) != ""
	case s.host != "":
		return slices.Contains(p.gone, s.host) || slices.Contains(p.loss.Servers, s.host)
	}
	return p.cephStops(s)
}

// neededAmong names the first provider that a guest needs to keep running, or to start if it has stopped.
func (p *prediction) neededAmong(providers []provider, g *guest.Guest) string {
	for _, s := range providers {
		if s.toRun[g.ID] || (s.toStart[g.ID] && p.stops(g)) {
			return s.name
		}
	}
	return ""
}

// followDependencies completes the outcome with the lost storages and the fate of each guest.
func (p *prediction) followDependencies() {
	lost := p.lostProviders()
	for _, s := range lost {
		p.LostStorages = lists.AppendNew(p.LostStorages, s.storages...)
		roles := lists.Without(s.roles, infra.QDevice)
		if s.storage == "" && len(roles) > 0 {
			p.addReason(fmt.Sprintf("%s provides %s", s.name, strings.Join(lists.Map(roles, infra.Role.String), ", ")))
		}
	}
	slices.Sort(p.LostStorages)
	p.Storage = p.Storage && !slices.ContainsFunc(p.LostStorages, p.holdsDisks)
	disturbed := p.disturbedProviders()
	for _, g := range p.running {
		lostServer := p.neededAmong(lost, g)
		failed, hangs := lists.Find(p.inactive[g.Node], func(s provider) bool { return s.toRun[g.ID] })
		if hangs && p.stopped[g.ID].staysDown() { // HA does not restart it on a node where the storage works
			p.Storage = false
			lostServer = failed.name
		}
		p.addGuest(g, lostServer, p.neededAmong(disturbed, g))
	}
}

// holdsDisks is false for a storage that has only backups, ISO images or templates.
func (p *prediction) holdsDisks(id string) bool {
	s, known := config.FindSection(p.Site.Storages, id)
	return !known || !storage.Rejects(s, "images") || !storage.Rejects(s, "rootdir")
}

func (p *prediction) addGuest(g *guest.Guest, lostServer, restartingServer string) {
	switch fate, stopped := p.stopped[g.ID]; {
	case stopped && fate.staysDown():
		p.Down = append(p.Down, fate)
	case stopped && lostServer != "":
		p.Down = append(p.Down, affected(g, NoServer, "cannot start without "+lostServer))
	case stopped:
		if restartingServer != "" && fate.Cause == "" {
			fate.Cause = NoServer
			fate.Why = "only if " + restartingServer + " is back before HA gives up"
		}
		p.Restarted = append(p.Restarted, fate)
	case lostServer != "":
		p.Hung = append(p.Hung, affected(g, NoServer, lostServer+" is unavailable"))
	case restartingServer != "":
		p.Paused = append(p.Paused, affected(g, NoServer, "until "+restartingServer+" is back"))
	}
}
