// Package infra finds the guests, nodes and other hosts that a cluster depends on, and decides what their outage costs (ADR 127).
package infra

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/storage"
)

// Role is what a guest provides. Sites declare these words, and records store them.
type Role string

// The roles, besides "storage:ID", "mount:NODE:PATH" and "guest:ID".
const (
	QDevice       Role = "qdevice"
	Gateway       Role = "gateway"
	DNS           Role = "dns"
	NetworkAccess Role = "access" // it carries pxrun's connections
	SoleDNS       Role = "names"  // it is the only DNS server, and pxrun connects by name

	storagePrefix = "storage:"
	guestPrefix   = "guest:"
	mountPrefix   = "mount:"
)

var roleTexts = map[Role]string{
	QDevice: "the QDevice", Gateway: "the gateway", DNS: "DNS",
	NetworkAccess: "pxrun's route to the nodes", SoleDNS: "the nodes' names",
}

func (r Role) String() string {
	if id, ok := strings.CutPrefix(string(r), guestPrefix); ok {
		return "a service of guest " + id
	}
	if m, ok := r.Mount(); ok {
		if m.IsDevice() {
			return "the device " + m.Path
		}
		return "the share at " + m.Path
	}
	if text, ok := roleTexts[r]; ok {
		return text
	}
	return strings.Replace(string(r), ":", " ", 1)
}

// Roles are by guest ID.
type Roles map[int][]Role

// Add gives a guest further roles.
func (r Roles) Add(id int, roles ...Role) {
	if len(roles) > 0 {
		r[id] = lists.SortedSet(r[id], roles)
	}
}

// AddDeclared adds the roles of the setting "infrastructure".
func (r Roles) AddDeclared(declared map[int][]string) {
	for id, roles := range declared {
		r.Add(id, lists.Map(roles, func(role string) Role { return Role(role) })...)
	}
}

// Has reports whether a guest has one of the roles.
func (r Roles) Has(id int, roles ...Role) bool {
	return lists.Overlap(r[id], roles)
}

// Servers are the guests and nodes that a site depends on. The zero value has none.
type Servers struct {
	Roles
	Exports
	// ManualLogins is the result of FindManualLogins.
	ManualLogins Exports
	// Coverage says which nodes have reported their servers.
	Coverage Coverage
	site     *guest.Site
	// storages are those that fail without each server.
	storages map[int][]config.Section
	mounts   map[int][]Mount
}

// New completes roles with the storages that are built on those of the servers.
func New(site *guest.Site, roles Roles) Servers {
	s := Servers{Roles: roles, site: site, storages: map[int][]config.Section{}, mounts: map[int][]Mount{}}
	for id := range roles {
		s.mounts[id] = roles.Mounts(id)
		own := lists.Filter(site.Storages, func(c config.Section) bool { return roles.Has(id, storagePrefix+Role(c.ID)) })
		s.storages[id] = lists.Filter(site.Storages, func(c config.Section) bool {
			return slices.ContainsFunc(own, func(under config.Section) bool { return restsOn(c, under) })
		})
	}
	return s
}

func restsOn(s, under config.Section) bool {
	return s.ID == under.ID || strings.HasPrefix(s.Values["base"], under.ID+":") || holdsPath(under, s.Values["path"])
}

func holdsPath(s config.Section, path string) bool {
	folder := cmp.Or(storage.OwnMount(s), strings.TrimSuffix(s.Values["path"], "/"))
	return folder != "" && strings.HasPrefix(path+"/", folder+"/")
}

// Guests lists the servers that exist, by ID.
func (s Servers) Guests() (all []guest.Guest) {
	for _, id := range slices.Sorted(maps.Keys(s.Roles)) {
		if g, exists := s.site.Guest(id); exists {
			all = append(all, g)
		}
	}
	return all
}

// Provides names the roles of a guest for people.
func (s Servers) Provides(id int) string { return describe(s.Roles[id]) }

func describe(roles []Role) string {
	return strings.Join(lists.AppendNew([]string{}, lists.Map(roles, Role.String)...), ", ")
}

// Storages are the enabled storages that a node gets from a server.
func (s Servers) Storages(server int, node string) (ids []string) {
	for _, c := range s.storages[server] {
		if storage.EnabledOn(c, node) {
			ids = append(ids, c.ID)
		}
	}
	for _, m := range lists.Filter(s.mounts[server], func(m Mount) bool { return m.Node == node }) {
		for _, c := range storagesOn(s.site, m.role(), node) {
			ids = lists.AppendNew(ids, c.ID)
		}
	}
	return ids
}

// HoldsBackups reports whether a backup may be writing to a server.
func (s Servers) HoldsBackups(server int) bool {
	return slices.ContainsFunc(s.storages[server], takesBackups) || slices.ContainsFunc(s.mounts[server], func(m Mount) bool {
		return slices.ContainsFunc(storagesOn(s.site, m.role(), m.Node), takesBackups)
	})
}

func isAttached(v guest.Volume, media bool) bool {
	return !v.Unused && !v.Detached && (media || !v.CDROM)
}

// usedAmong are the storages on which a guest has disks or bind mounts, or also media.
func usedAmong(storages []config.Section, client guest.Guest, media bool) (ids []string) {
	for _, c := range storages {
		for _, v := range client.Volumes {
			if isAttached(v, media) && (v.Storage == c.ID || holdsPath(c, v.File)) {
				ids = lists.AppendNew(ids, c.ID)
			}
		}
	}
	return ids
}

func (s Servers) needs(client guest.Guest, server int, media bool) bool {
	hasData := len(usedAmong(s.storages[server], client, media)) > 0 || len(s.usedMounts(client, server, media)) > 0
	return hasData || s.Has(server, guestPrefix+Role(strconv.Itoa(client.ID)))
}

// NeedsToRun reports whether a guest fails without a server. It can do without an ISO image for a while.
func (s Servers) NeedsToRun(client guest.Guest, server int) bool {
	return s.needs(client, server, false)
}

// NeedsToStart reports whether a guest cannot start without a server.
func (s Servers) NeedsToStart(client guest.Guest, server int) bool {
	return s.needs(client, server, true)
}

// StoragesOf are the storages of nodes and other guests that a guest needs for its start.
func (s Servers) StoragesOf(client guest.Guest) (ids []string) {
	for _, server := range s.Guests() {
		ids = lists.AppendNew(ids, usedAmong(s.storages[server.ID], client, true)...)
	}
	for _, node := range slices.Sorted(maps.Keys(s.Exports)) {
		for _, e := range s.Exports[node] {
			if e.client == client.Node {
				ids = lists.AppendNew(ids, usedAmong(e.storages, client, true)...)
			}
		}
	}
	return ids
}

// NeededBy are the IDs of the servers that a guest needs for its start, directly or through others.
func (s Servers) NeededBy(client guest.Guest) (ids []int) {
	servers := s.Guests()
	for queue := []guest.Guest{client}; len(queue) > 0; queue = queue[1:] {
		for _, server := range servers {
			if s.NeedsToStart(queue[0], server.ID) && !slices.Contains(ids, server.ID) {
				ids = append(ids, server.ID)
				queue = append(queue, server)
			}
		}
	}
	return ids
}

// Notes list the servers for a plan, and the declarations that name nothing.
func (s Servers) Notes() (notes []string) {
	for _, id := range slices.Sorted(maps.Keys(s.Roles)) {
		g, exists := s.site.Guest(id)
		if !exists {
			notes = append(notes, fmt.Sprintf("the \"infrastructure\" setting refers to guest %d, which does not exist", id))
			continue
		}
		notes = append(notes, fmt.Sprintf("the cluster depends on %s on %s for %s", g, g.Node, s.Provides(id)))
		for _, role := range s.Roles[id] {
			name, isStorage := strings.CutPrefix(string(role), storagePrefix)
			if _, known := config.FindSection(s.site.Storages, name); isStorage && !known {
				notes = append(notes, fmt.Sprintf("the \"infrastructure\" setting refers to %s, which does not exist", role))
			}
		}
	}
	for _, node := range slices.Sorted(maps.Keys(s.Exports)) {
		if served := s.ServedBy(node); served != "" {
			notes = append(notes, fmt.Sprintf("the cluster depends on %s for %s", node, served))
		}
	}
	return notes
}
