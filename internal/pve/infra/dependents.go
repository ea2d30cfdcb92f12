package infra

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/guest"
)

// Busy is the check of the harms that end with a backup or another task.
const Busy = "busy"

// Cluster is what the nodes of one cluster have said. A node that has not joined a cluster is a Cluster of its own.
type Cluster struct {
	Name string
	// Declared is the setting "infrastructure".
	Declared  map[int][]string
	Locations []Location
	Coverage  Coverage
	// Votes are corosync's answers, by node. VotesUnread says that the corosync of a further member may be running.
	Votes       map[string]*pve.QuorumStatus
	VotesUnread bool
	// Backups describes the running backups and restores.
	Backups []string
	// Site has the guests. It is needed only if NeedsGuests says so. SiteErr is why it could not be read.
	Site    *guest.Site
	SiteErr error
}

// Dependents says who would be harmed if a machine were interrupted now. The harms of the check Busy end by themselves.
func Dependents(m Machine, clusters []Cluster) (o Outage) {
	if m.isController && !m.Installs {
		o.Harms = append(o.Harms, m.harm(Check, "controller", module.Diagnosis{
			Saw: "pxrun itself runs in " + m.Label + ", and would stop with that guest", Want: "a controller that keeps running",
			Look: "ip link", Fix: "run pxrun on another machine",
		}))
	}
	for _, c := range clusters {
		if c.hasNode(m) {
			own := c.outageOfNode(m.Name)
			o.Harms, o.Backups = append(o.Harms, own.Harms...), own.Backups
		} else {
			o.Harms = append(o.Harms, c.harms(m)...)
		}
	}
	o.Harms = slices.Concat(o.Harms, m.unknownClients(clusters), m.installations)
	if len(m.tasks) > 0 && !m.Installs { // an update only reloads the daemons of a Backup Server
		h := m.busy("backup_server", "has running tasks: "+humanize.Few(m.tasks, 4), "proxmox-backup-manager task list")
		h.Problem.Repairable = m.tasks[0] == unreadTasks // an update may have broken the program
		o.Harms = append(o.Harms, h)
	}
	return o
}

func (c Cluster) hasNode(m Machine) bool { return m.IsNode() && m.Cluster == c.Name }

// outageOfNode is what the guests of other nodes lose with a node's own exports.
func (c Cluster) outageOfNode(node string) Outage {
	if c.Site == nil {
		return Outage{}
	}
	s := New(c.Site, nil)
	s.Exports, s.Coverage = FindExports(c.Site, c.Locations), c.Coverage
	return s.WithPossibleNodeClients(s.WithNodeDown(Outage{}, node, s.RunsOn), node, s.RunsOn)
}

// NeedsGuests reports whether Dependents needs the Site of a cluster. It is false for a node's own cluster, because the gates of
// that node read the guests themselves.
func (c Cluster) NeedsGuests(m Machine) bool {
	switch {
	case c.hasNode(m), m.Installs && !c.needsVote(m):
		return false
	case c.mayUse(m):
		return true
	case m.GuestID != 0:
		return m.Cluster == c.Name && !m.hasClientList && len(c.UnreadNodes()) > 0
	}
	return !m.IsNode() && len(c.Declared) > 0 // the host may be a declared guest
}

// mayUse reports whether a declaration or a location names the machine.
func (c Cluster) mayUse(m Machine) bool {
	isDeclared := m.Cluster == c.Name && len(c.Declared[m.GuestID]) > 0
	return isDeclared || slices.ContainsFunc(c.services(m), func(l Location) bool { return m.isAt(l) || slices.Contains(m.addresses, l.address) })
}

// services are the locations whose outage can do harm. A short outage of a gateway or of DNS does none.
func (c Cluster) services(m Machine) []Location {
	kinds := []string{string(QDevice), serverKind, mountKind, targetKind}
	if !m.IsNode() {
		kinds = append(kinds, monitorKind, osdKind)
	}
	owners := ownersOf(c.Locations)
	return lists.Filter(c.Locations, func(l Location) bool {
		return slices.Contains(kinds, l.kind) && len(owners[l.address]) == 0 && !(l.routed && m.Installs)
	})
}

// servers returns the servers of the cluster, among which the machine has the ID id. That is 0 unless it is a guest of the cluster.
func (c Cluster) servers(m Machine) (_ Servers, id int) {
	services := c.services(m)
	roles := Find(c.Site, services, false)
	roles.AddDeclared(c.Declared)
	if m.Cluster == c.Name {
		id = m.GuestID
	} else if !m.IsNode() {
		id = lists.First(c.Site.Guests, func(g guest.Guest) bool { return mayRun(c.Site, g) && hasCard(g, m.macs) }).ID
	}
	for _, l := range services {
		if ofCeph := l.kind == monitorKind || l.kind == osdKind; !ofCeph && m.isAt(l) {
			roles.Add(id, l.roles(c.Site)...)
		}
	}
	s := New(c.Site, roles)
	s.Coverage = c.Coverage
	return s, id
}

// harms are those of a machine that is not a node of the cluster.
func (c Cluster) harms(m Machine) (harms []Harm) {
	if c.Site == nil {
		if c.SiteErr != nil && c.mayUse(m) {
			harms = append(harms, m.unread(fmt.Sprintf("the cluster %s uses %s, but its guests cannot be read: %v", c.Name, m.Label, c.SiteErr)))
		}
		return harms
	}
	s, id := c.servers(m)
	if s.Has(id, QDevice) {
		harms = c.voteHarms(m)
	}
	if m.Installs {
		return harms
	}
	clients := lists.Filter(c.Site.Guests, func(g guest.Guest) bool { return g.ID != id && c.runs(g, m) && s.NeedsToRun(g, id) })
	if len(clients) > 0 {
		provided := lists.Filter(s.Roles[id], func(r Role) bool { return r != QDevice })
		h := m.harm(Check, "clients", module.Diagnosis{
			Saw: fmt.Sprintf("%s provides %s to the cluster %s, and would go down while its clients are running: %s",
				m.Label, describe(provided), c.Name, strings.Join(lists.Map(clients, guest.Guest.String), ", ")),
			Want: "clients that stop before their server", Look: "cat /etc/pve/storage.cfg /proc/mounts", Fix: shutdownAdvice(clients),
		})
		h.Clients = clients
		harms = append(harms, h)
	}
	if len(c.Backups) > 0 && s.HoldsBackups(id) {
		harms = append(harms, m.busy("backup", "holds backups, and these tasks may use it: "+humanize.Few(c.Backups, 4), "pvenode task list --source active"))
	}
	if g, isGuest := c.Site.Guest(id); isGuest && m.powersOff && !m.NeverStarts && s.Circular(g) {
		harms = append(harms, s.Cycle(g))
	}
	if id != 0 && !m.hasClientList {
		harms = append(harms, s.WithPossibleGuestClients(Outage{}, func(g guest.Guest) bool { return g.ID == id }).Harms...)
	}
	return harms
}

// runs reports whether a guest may be running. The guests of a node that has left the cluster and does not answer count as
// stopped if the machine lists its connections, because unknownClients then finds that node if it is alive.
func (c Cluster) runs(g guest.Guest, m Machine) bool {
	isGone := c.Coverage[g.Node] == Silent && !c.Site.Online(g.Node)
	return mayRun(c.Site, g) && !(isGone && m.hasClientList)
}

func shutdownAdvice(clients []guest.Guest) string {
	commands := map[string][]string{}
	for _, g := range clients {
		commands[g.Node] = append(commands[g.Node], fmt.Sprintf("%s shutdown %d", g.Kind.Tool(), g.ID))
	}
	advice := "shut the clients down first, and start them again afterwards"
	for _, node := range slices.Sorted(maps.Keys(commands)) {
		advice += ". On " + node + ": " + strings.Join(commands[node], "; ")
	}
	return advice
}

// votesWithoutDevice returns the votes that remain without the QDevice and the nodes that go down too, and the votes needed.
// Both are 0 if no quorate node counts the QDevice: such a cluster has nothing to lose, and a reboot may be the repair.
func (c Cluster) votesWithoutDevice(m Machine) (left, needed int) {
	for _, node := range slices.Sorted(maps.Keys(c.Votes)) {
		q := c.Votes[node]
		if !q.Quorate || q.Device == nil || q.Device.Votes == 0 {
			continue
		}
		left = q.Total - q.Device.Votes
		for _, other := range m.Along {
			if leaving := c.Votes[other]; leaving != nil {
				left -= lists.First(q.Members, func(member pve.QuorumMember) bool { return member.ID == leaving.NodeID }).Votes
			}
		}
		return left, q.Quorum
	}
	return 0, 0
}

func (c Cluster) needsVote(m Machine) bool {
	left, needed := c.votesWithoutDevice(m)
	return left < needed
}

func (c Cluster) voteHarms(m Machine) []Harm {
	left, needed := c.votesWithoutDevice(m)
	if left >= needed {
		return nil
	}
	h := m.harm(Check, "vote", module.Diagnosis{
		Saw:  fmt.Sprintf("the cluster %s needs the QDevice's vote, which depends on %s: %d of the %d needed votes would remain", c.Name, m.Label, left, needed),
		Want: "quorum without the QDevice", Look: "pvecm status", Fix: "bring the offline nodes back first",
	})
	if along := lists.Filter(m.Along, func(host string) bool { return c.Votes[host] != nil }); len(along) > 0 {
		h.Fix = "do not take " + strings.Join(along, ", ") + " down at the same time: use a rolling block that takes one host at a time"
	}
	h.MayPass = true // a node may be booting
	return []Harm{h}
}

// UnreadNodes have not said completely which servers they use.
func (c Cluster) UnreadNodes() []string {
	return c.Coverage.UnknownNodes(func(string) bool { return true })
}

// hasUnreadVotes reports whether a part of the cluster may be quorate, although no quorate node has answered.
func (c Cluster) hasUnreadVotes() bool {
	for _, q := range c.Votes {
		if q.Quorate {
			return false
		}
	}
	return c.VotesUnread
}

// unknownClients decides on the nodes that could not be read. To refuse every machine would let one cluster that is switched off,
// or not yet installed, stop the work on all hosts. So the machine's own connections decide: a client that no answer explains
// may be such a node.
func (m Machine) unknownClients(clusters []Cluster) []Harm {
	var unread, unreadVoters []string
	known := addressOwners{}
	for _, c := range clusters {
		maps.Copy(known, ownersOf(c.Locations))
		if c.hasNode(m) {
			continue
		}
		unread = append(unread, c.UnreadNodes()...)
		if c.hasUnreadVotes() {
			unreadVoters = lists.AppendNew(unreadVoters, c.Name)
		}
	}
	var doubts []string
	for _, client := range m.clients {
		owners := known[client.address]
		mayVote := len(owners) == 0 || slices.ContainsFunc(clusters, func(c Cluster) bool { return c.Coverage[owners[0]] != NotAsked && c.hasUnreadVotes() })
		switch {
		case client.port == qnetdPort && len(unreadVoters) > 0 && mayVote:
			doubts = append(doubts, fmt.Sprintf("%s uses its QDevice, and the votes of the cluster %s cannot be read", client.address, strings.Join(unreadVoters, ", ")))
		case client.port != qnetdPort && !m.Installs && len(unread) > 0 && (len(owners) == 0 || lists.Overlap(owners, unread)):
			doubts = append(doubts, fmt.Sprintf("%s uses its storage on port %d, and %s cannot be read", client.address, client.port, strings.Join(unread, ", ")))
		}
	}
	// A guest need not have an agent. See the end of Cluster.harms for the nodes of its own cluster.
	if !m.hasClientList && !m.powersOff && len(unread) > 0 {
		doubts = append(doubts, "its connections cannot be listed with ss, and "+strings.Join(unread, ", ")+" cannot be read")
	}
	if len(doubts) == 0 {
		return nil
	}
	return []Harm{m.unread("pxrun cannot tell who depends on " + m.Label + ": " + strings.Join(doubts, "; "))}
}

func (m Machine) harm(check, reason string, d module.Diagnosis) Harm {
	if m.powersOff {
		return Harm{Diagnosis: d, Problem: checks.Problem{Check: check, Subject: m.Name + ":" + reason}}
	}
	return Harm{Diagnosis: d, Problem: checks.Problem{Check: check, Node: m.Name, Subject: reason}}
}

func (m Machine) busy(reason, saw, look string) Harm {
	h := m.harm(Busy, reason, module.Diagnosis{
		Saw: m.Label + " " + saw, Want: "no task that a reboot would interrupt", Look: look, Fix: "wait for the tasks to finish, or stop them",
	})
	h.MayPass = true
	return h
}

func (m Machine) unread(saw string) Harm {
	h := m.harm(Check, "unread", module.Diagnosis{
		Saw: saw, Want: "an answer from every node that may use " + m.Label, Look: "pxrun status", Fix: "make these nodes reachable for pxrun",
	})
	h.MayPass, h.Problem.Repairable = true, true
	return h
}
