package behind

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
)

// The cluster's guests are listed once, and each node says once which of them run. A guest then costs one command.

// member is a node on which guests may be, by its name in the cluster.
type member struct {
	// host is the node's name in the site; "" if the site does not declare the node.
	host    string
	running map[int]guest.Kind
	// unread says why running is unknown.
	unread   string
	sessions *sessions
}

func (r reader) readCluster(ctx context.Context, c *inventory.Cluster) []Machine {
	nodes := wait.All(c.Nodes, hostsAtOnce, func(name string) node { return r.readNode(ctx, name) })
	rows := lists.Map(nodes, func(n node) Machine { return n.row })
	list := r.listGuests(ctx, nodes)
	members := map[string]*member{}
	for i, m := range wait.All(nodes, hostsAtOnce, func(n node) *member { return r.readMember(ctx, n) }) {
		members[cmp.Or(nodes[i].hostname, m.host)] = m
	}
	for _, name := range slices.Sorted(maps.Keys(list.nodes)) {
		if members[name] == nil { // A node that does not answer may also be declared under another name.
			members[name] = &member{unread: "pxrun has no connection to its node " + name}
			rows = append(rows, Machine{Kind: Node, Name: name}.unknown("no node of the site answers to this name"))
		}
	}
	if list.incomplete != "" {
		rows = append(rows, Machine{Kind: Guests}.unknown(list.incomplete))
	}
	rows = append(rows, r.readGuests(ctx, list.guests, members)...)
	for i := range rows {
		rows[i].Cluster = c.Name
	}
	return rows
}

func (r reader) readMember(ctx context.Context, n node) *member {
	m := &member{host: n.row.Name}
	if n.hostname == "" {
		m.unread = "its node " + m.host + " does not answer"
		return m
	}
	ctx, cancel := r.limited(ctx)
	defer cancel()
	conn, err := r.net.Conn(ctx, m.host)
	if err == nil {
		m.running, err = guest.ReadRunning(ctx, m.host, conn)
	}
	if err != nil {
		m.running, m.unread = nil, "its node "+m.host+" cannot be read: "+r.explain(ctx, err)
		return m
	}
	h, _ := r.Site.Host(m.host) // Conn has found it.
	m.sessions = newSessions(r.net, h, conn)
	return m
}

// guestList is what the nodes know of their guests.
type guestList struct {
	guests []guest.Guest
	// nodes are the names of the nodes whose guests are listed.
	nodes map[string]bool
	// incomplete says why guests may be missing.
	incomplete string
}

// add takes the guests of the nodes that no earlier answer has covered.
func (l *guestList) add(view *guest.Site, from string) {
	covered := map[string]bool{from: true}
	for _, g := range view.Guests {
		covered[g.Node] = true
		if !l.nodes[g.Node] {
			l.guests = append(l.guests, g)
		}
	}
	if view.Members != nil {
		for _, m := range view.Members.Nodes {
			covered[m.Name] = true
		}
	}
	maps.Copy(l.nodes, covered)
}

// listGuests asks one node with quorum, and also each node that is not in that node's cluster. The last known list of a
// node without quorum is used only if there is no better one.
func (r reader) listGuests(ctx context.Context, nodes []node) guestList {
	list := guestList{nodes: map[string]bool{}}
	doubts, doubtful := map[string]string{}, map[string]*guest.Site{}
	for _, n := range nodes {
		if n.hostname == "" || list.nodes[n.hostname] {
			continue
		}
		view, doubt := r.readView(ctx, n.row.Name)
		if doubt == "" {
			list.add(view, n.hostname)
		}
		doubts[n.hostname], doubtful[n.hostname] = doubt, view
	}
	for _, n := range nodes {
		if n.hostname == "" || list.nodes[n.hostname] {
			continue
		}
		list.incomplete = cmp.Or(list.incomplete, doubts[n.hostname])
		if view := doubtful[n.hostname]; view != nil {
			list.add(view, n.hostname)
		}
	}
	if len(list.nodes) == 0 {
		list.incomplete = cmp.Or(list.incomplete, "no node answers")
	}
	return list
}

// readView reads the guests that a node knows. doubt says why some may be missing.
func (r reader) readView(ctx context.Context, host string) (view *guest.Site, doubt string) {
	ctx, cancel := r.limited(ctx)
	defer cancel()
	conn, err := r.net.Conn(ctx, host)
	if err == nil {
		view, err = guest.Read(ctx, host, conn)
	}
	if err == nil && view.Unread["configs"] != "" { // A guest may have moved during the read.
		view, err = guest.Read(transport.Afresh(ctx), host, conn)
	}
	if err != nil {
		return nil, "cannot list the guests: " + r.explain(ctx, err)
	}
	if unread := cmp.Or(view.Unread["configs"], view.Unread["members"]); unread != "" {
		return view, "the list of guests may be incomplete: " + unread
	}
	if !view.Quorate {
		return view, "the list of guests may be outdated: " + host + " has no quorum"
	}
	return view, ""
}

// readGuests returns a row for each guest, in the order of the list.
func (r reader) readGuests(ctx context.Context, guests []guest.Guest, members map[string]*member) []Machine {
	runsOn := map[int]string{}
	for name, m := range members {
		defer m.sessions.close()
		for id := range m.running {
			runsOn[id] = name
		}
	}
	rows := make([]Machine, len(guests))
	var toEnter []int
	rank, count := make([]int, len(guests)), map[string]int{}
	for i, g := range guests {
		m := members[g.Node]
		rows[i] = Machine{Kind: Kind(g.Kind), ID: g.ID, Name: g.Name, Node: cmp.Or(m.host, g.Node)}
		if rows[i].State, rows[i].Reason = judgeFromOutside(g, m, runsOn[g.ID]); rows[i].State == "" {
			toEnter, rank[i] = append(toEnter, i), count[g.Node]
			count[g.Node]++
		}
	}
	// The nodes take turns, which spreads the load, and needs the fewest connections.
	slices.SortStableFunc(toEnter, func(a, b int) int { return rank[a] - rank[b] })
	entered := wait.All(toEnter, guestsAtOnce, func(i int) Machine { return r.readGuest(ctx, rows[i], guests[i], members[guests[i].Node]) })
	for k, i := range toEnter {
		rows[i] = entered[k]
	}
	return rows
}

// judgeFromOutside returns the state of a guest that is not entered, and no state for the others. runsOn is a node on
// which a guest with its ID runs.
func judgeFromOutside(g guest.Guest, on *member, runsOn string) (state State, reason string) {
	runs := on.running[g.ID] != ""
	switch {
	case g.Template:
		return Template, ""
	case on.unread != "":
		return Unknown, on.unread
	case !runs && g.Lock == "suspended": // It is hibernated.
		return Stopped, ""
	case g.Lock != "": // A backup or a migration may have stopped or frozen it.
		return Unknown, fmt.Sprintf("it is locked (%s)", g.Lock)
	case !runs && runsOn != "" && g.Status == "running":
		return Unknown, "it has just moved to " + runsOn
	case !runs:
		return Stopped, ""
	case !slices.Contains([]string{"running", "stopped", "unknown", ""}, g.Status): // The status may be ten seconds old.
		return Unknown, fmt.Sprintf("it is frozen (%s)", g.Status)
	}
	return "", ""
}

// readGuest enters a running guest. Its time starts only when it has a session.
func (r reader) readGuest(ctx context.Context, row Machine, g guest.Guest, on *member) Machine {
	r.guestSlots <- struct{}{}
	defer func() { <-r.guestSlots }()
	conn, release, err := on.sessions.take(ctx, r.Limit)
	if err != nil {
		return row.unknown("its node " + on.host + " is " + r.explain(ctx, err))
	}
	defer release()
	ctx, cancel := r.limited(ctx)
	defer cancel()
	found, err := readInside(ctx, conn, g, r.Limit)
	if failed, ok := errors.AsType[*transport.UnreachableError](err); ok && failed.Phase != "session" {
		on.sessions.giveUp(failed) // Otherwise each further guest would wait for the node again.
	}
	if err != nil {
		return row.unknown(r.explain(ctx, err))
	}
	return row.with(found, time.Now())
}
