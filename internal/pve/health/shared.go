package health

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/ha"
	pvestorage "github.com/pxrun/pxrun/internal/pve/storage"
)

// guests counts guests and reports those that hold a lock.
func (r *Report) guests(n Node, s *ha.State) {
	r.Guests.Total = len(s.Guests)
	for _, g := range s.Guests {
		if g.Running == "running" {
			r.Guests.Running++
		}
	}
	locks := map[string]string{}
	for line := range strings.Lines(n.guestLines()) {
		path, lock, ok := strings.Cut(strings.TrimSpace(line), ":lock:")
		if !ok {
			continue
		}
		id := strings.TrimSuffix(path[strings.LastIndexByte(path, '/')+1:], ".conf")
		locks[id] = strings.TrimSpace(lock)
	}
	r.GuestList = listGuests(s, locks, guestTags(n.guestLines()))
	for _, g := range r.GuestList {
		if g.Status == "unknown" {
			r.noteUnseen(r.host(g.Node), "paused")
		}
		if g.PausedByError() {
			r.add(pve.Finding{
				Severity: pve.Warning, Node: g.Node, Check: "guests",
				Fault: checks.Problem{Check: "paused", Node: r.host(g.Node), Subject: fmt.Sprint(g.Type, g.ID)},
				Saw:   fmt.Sprintf("vm %d is paused because of an error: %s", g.ID, g.Status),
				Look:  fmt.Sprintf("qm status %d --verbose", g.ID), Remedy: "fix the cause, then resume or restart the VM",
			})
		}
	}
	r.Guests.Locked = len(locks)
	for _, id := range slices.Sorted(maps.Keys(locks)) {
		r.add(pve.Finding{
			Severity: pve.Info, Check: "guests", Fault: checks.Problem{Check: "locked", Subject: guestKey(n.Guests, id)},
			Saw: fmt.Sprintf("locked: %s (%s)", id, locks[id]), Look: "grep ^lock: /etc/pve/nodes/*/*/*.conf",
			Remedy: "wait for the task that holds the lock; use qm unlock only if you are sure that the task is no longer running",
		})
	}
}

func guestKey(all []pve.Guest, id string) string {
	g := lists.First(all, func(g pve.Guest) bool { return g.ID == id })
	g.ID = id
	return g.Key()
}

// guestTags are the present tags, by guest.
func guestTags(lines string) map[int][]string {
	tags := map[int][]string{}
	for id, option := range presentOptions(lines) {
		if list, ok := strings.CutPrefix(option, "tags:"); ok {
			tags[id] = config.SplitList(list)
		}
	}
	return tags
}

func listGuests(s *ha.State, locks map[string]string, tags map[int][]string) (all []Guest) {
	for _, g := range s.Guests {
		kind, number, _ := strings.Cut(g.SID, ":")
		id, _ := strconv.Atoi(number)
		size := s.GuestUsage[id].Max
		guest := Guest{
			ID: id, Type: kind, Name: g.Name, Node: g.Node, Status: cmp.Or(g.Running, "unknown"), Lock: locks[number],
			CPUs: int(size.CPUs), Memory: int64(size.Memory), Tags: tags[id],
		}
		if g.Template {
			guest.Status = "template"
		}
		if s.Manager != nil {
			guest.HA = s.Manager.Services[g.SID].State
		}
		all = append(all, guest)
	}
	slices.SortFunc(all, func(a, b Guest) int { return a.ID - b.ID })
	return all
}

// storages compares what should be there with what the nodes have told of it.
func (r *Report) storages(n Node, nodes []Node, loads rrd, members []pve.NodeState) {
	text, err := n.text("h_storage")
	if err != nil || !loads.known {
		r.noteUnseen("", "storage", checkStorageFull, "statistics", "memory")
		return
	}
	sections, _ := config.ParseSections([]byte(text))
	for _, s := range sections {
		storage := Storage{ID: s.ID, Type: s.Type, Disabled: s.Is("disable"), Shared: pvestorage.Shared(s), entry: s}
		for _, m := range members {
			told, fresh := loads.storages[m.Hostname][s.ID]
			online := r.Standalone || n.Members.Online(m.Hostname) // a single node has no list of members
			if loads.awaited(m.Hostname) {
				r.noteUnseen("", "storage", checkStorageFull)
			}
			if !pvestorage.EnabledOn(s, m.Hostname) || loads.awaited(m.Hostname) || !online {
				continue
			}
			storage.users = append(storage.users, m.Host)
			if !fresh {
				storage.Missing = append(storage.Missing, m.Hostname)
				continue
			}
			if use := (StorageUse{m.Hostname, told.Total, told.Used}); storage.Fullest.Total == 0 || use.Percent() > storage.Fullest.Percent() {
				storage.Fullest = use
			}
			if !storage.Shared {
				owner := lists.First(nodes, func(n Node) bool { return n.Host == m.Host })
				r.add(Local{node: owner}.FullStorage(s, StorageUse{m.Host, told.Total, told.Used}, fullWarning, fullCritical)...)
			}
			if told.Total > storage.Total {
				storage.Total, storage.Used = told.Total, told.Used
			}
		}
		r.Storages = append(r.Storages, storage)
		r.storage(storage, causeOfStorage(s), pvestorage.RemedyForLack(s, storage.Missing, n.Conf.Names()))
		if storage.Shared {
			r.add(Local{}.FullStorage(s, StorageUse{Total: storage.Total, Used: storage.Used}, fullWarning, fullCritical)...)
		}
	}
}

func (r *Report) storage(s Storage, follows, remedy string) {
	for _, name := range s.Missing {
		by := name
		if len(s.Missing) == len(s.users) {
			by = few(s.Missing)
		}
		r.unseen = append(r.unseen, blindSpot{checkStorageFull, r.host(name)}, blindSpot{checkStorageFull, s.ID})
		r.add(pve.Finding{
			Severity: pve.Warning, Check: "storage", Subject: s.ID, Follows: follows, Fault: pve.StorageProblem(r.host(name), s.ID),
			Saw:  fmt.Sprintf("%s (%s) is not reported active by %s", s.ID, s.Type, by),
			Look: "pvesm status --storage " + s.ID, Remedy: cmp.Or(remedy, "check the server and the network path to it, or disable the storage"),
		})
	}
}

// statistics: a node that tells nothing has no pvestatd.
func (r *Report) statistics(loads rrd, members []pve.NodeState) {
	if !loads.known {
		return
	}
	for _, m := range members {
		if m.Writable && !loads.nodes[m.Hostname] && !loads.young[m.Hostname] {
			r.add(pve.Finding{
				Severity: pve.Warning, Node: m.Host, Check: "statistics", Saw: "the node has not reported its load for five minutes",
				Look: "systemctl status pvestatd", Remedy: "systemctl restart pvestatd; a hanging storage can block pvestatd",
			})
		}
	}
}

// memory: would the guests of any one node fit on the others?
func (r *Report) memory(loads rrd, s Snapshot) {
	var total int64
	free, needs := map[string]int64{}, map[string]int64{}
	placed := map[string]string{}
	for _, n := range s.Nodes {
		if n.Err != nil || !n.Writable {
			continue
		}
		free[n.Hostname] = n.MemoryAvailable
		total += n.MemoryAvailable
		for _, g := range n.NodeState.Guests {
			if g.Node == n.Hostname {
				placed[g.ID] = g.Node
			}
		}
	}
	if len(free) < 2 {
		return
	}
	for id, node := range placed {
		if g := loads.guests[id]; g.status == "running" {
			needs[node] += g.memory
		}
	}
	for _, n := range s.Nodes {
		elsewhere := total - free[n.Hostname]
		if _, here := free[n.Hostname]; here && needs[n.Hostname] > elsewhere {
			r.add(pve.Finding{
				Severity: pve.Warning, Node: n.Host, Check: "memory",
				Saw:    fmt.Sprintf("the node's running guests may use %s, but only %s is free on all other nodes together", size(needs[n.Hostname]), size(elsewhere)),
				Look:   "pvesh get /cluster/resources --type node",
				Remedy: "add memory to other nodes. Otherwise this node cannot be drained, and some of its guests may not restart after a node failure",
			})
		}
	}
}
