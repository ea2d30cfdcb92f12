// Package infra finds the guests that a cluster depends on, and decides what their outage costs (ADR 127).
package infra

import (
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

// The roles, besides "storage:ID" and "guest:ID".
const (
	QDevice Role = "qdevice"
	Gateway Role = "gateway"
	DNS     Role = "dns"
	Access  Role = "access" // it carries pxrun's connections
	Names   Role = "names"  // it is the only DNS server, and pxrun connects by name

	storagePrefix = "storage:"
	guestPrefix   = "guest:"
)

var roleTexts = map[Role]string{
	QDevice: "the QDevice", Gateway: "the gateway", DNS: "DNS",
	Access: "pxrun's route to the nodes", Names: "the nodes' names",
}

func (r Role) String() string {
	if id, ok := strings.CutPrefix(string(r), guestPrefix); ok {
		return "a service of guest " + id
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
		r[id] = slices.Compact(slices.Sorted(slices.Values(slices.Concat(r[id], roles))))
	}
}

// Has reports whether a guest has one of the roles.
func (r Roles) Has(id int, roles ...Role) bool {
	return slices.ContainsFunc(r[id], func(role Role) bool { return slices.Contains(roles, role) })
}

// Servers are the guests that a site depends on. The zero value has none.
type Servers struct {
	Roles
	site *guest.Site
	// storages are those that fail without each server.
	storages map[int][]config.Section
}

// New completes roles with the storages that are built on those of the servers.
func New(site *guest.Site, roles Roles) Servers {
	s := Servers{Roles: roles, site: site, storages: map[int][]config.Section{}}
	for id := range roles {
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
	folder := storage.OwnMount(s)
	if folder == "" {
		folder = strings.TrimSuffix(s.Values["path"], "/")
	}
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
func (s Servers) Provides(id int) string {
	return strings.Join(lists.Map(s.Roles[id], Role.String), ", ")
}

// Storages are the enabled storages that a node gets from a server.
func (s Servers) Storages(server int, node string) (ids []string) {
	for _, c := range s.storages[server] {
		if !c.Is("disable") && len(storage.NodesOf(c, []string{node})) > 0 {
			ids = append(ids, c.ID)
		}
	}
	return ids
}

// HoldsBackups reports whether a backup may be writing to a server.
func (s Servers) HoldsBackups(server int) bool {
	return slices.ContainsFunc(s.storages[server], func(c config.Section) bool { return !storage.Rejects(c, "backup") })
}

// used are the storages of a server on which a guest has disks or bind mounts, or also media.
func (s Servers) used(client guest.Guest, server int, media bool) (ids []string) {
	for _, c := range s.storages[server] {
		for _, v := range client.Volumes {
			attached := !v.Unused && !v.Detached && (media || !v.CDROM)
			if attached && (v.Storage == c.ID || holdsPath(c, v.File)) {
				ids = lists.AppendNew(ids, c.ID)
			}
		}
	}
	return ids
}

func (s Servers) declaredFor(client guest.Guest, server int) bool {
	return s.Has(server, guestPrefix+Role(strconv.Itoa(client.ID)))
}

// NeedsToRun reports whether a guest fails without a server. It can do without an ISO image for a while.
func (s Servers) NeedsToRun(client guest.Guest, server int) bool {
	return len(s.used(client, server, false)) > 0 || s.declaredFor(client, server)
}

// NeedsToStart reports whether a guest cannot start without a server.
func (s Servers) NeedsToStart(client guest.Guest, server int) bool {
	return len(s.used(client, server, true)) > 0 || s.declaredFor(client, server)
}

// StoragesOf are the storages of other guests that a guest needs for its start.
func (s Servers) StoragesOf(client guest.Guest) (ids []string) {
	for _, server := range s.Guests() {
		ids = lists.AppendNew(ids, s.used(client, server.ID, true)...)
	}
	return ids
}

// Behind are the IDs of the servers that a guest needs for its start, directly or through others.
func (s Servers) Behind(client guest.Guest) (ids []int) {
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
	return notes
}
