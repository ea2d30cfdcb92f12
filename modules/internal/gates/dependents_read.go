package gates

import (
	"context"
	"errors"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/infra"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// An inquiry takes one round trip to the machine, and one to each node of the site. The guests of a cluster are read only if
// that cluster may use the machine.

// Readings keeps the answers of the clusters. It is safe for concurrent use.
type Readings struct {
	// turn is a lock. It is held during reads, so the wait for it must end with a context.
	turn     chan struct{}
	clusters []*clusterReading
}

// NewReadings returns empty readings.
func NewReadings() *Readings { return &Readings{turn: make(chan struct{}, 1)} }

type clusterReading struct {
	infra.Cluster
	// nodes have answered, the quorate ones first.
	nodes []string
}

// SharedReadings are those of all tasks of a plan.
func SharedReadings(t module.Target) *Readings {
	readings, _ := module.Remember(t, "dependents", module.UntilWrite, func() (*Readings, error) { return NewReadings(), nil }) // it cannot fail
	return readings
}

// read returns what infra.Dependents needs. acting says that the machine's running tasks matter too.
func (q Inquiry) read(ctx context.Context, acting bool) (m infra.Machine, clusters []infra.Cluster) {
	m = q.Machine
	asked := lists.Filter(q.site.Clusters, func(c *inventory.Cluster) bool {
		askedByGates := m.IsNode() && c.Name == m.Cluster
		return !askedByGates && (!m.Installs || len(c.Nodes) > 1)
	})
	// A command in a guest starts Perl on its node. The guest's own cluster finds it by its configuration, if all nodes answer.
	needsIdentity := len(asked) > 0 && (q.inside == nil || len(q.site.Clusters) > 1)
	described := needsIdentity || acting && !m.Installs
	asksInstallations := acting && !m.Installs && !q.IgnoresInstallations
	switch {
	case asksInstallations && m.StaysUp:
		m = q.withInstallations(ctx, m, "")
	case asksInstallations:
		answer := q.ask(ctx, infra.StopProbe())
		m = q.withInstallations(ctx, m.WithAnswer(answer), answer)
	case described && !m.StaysUp:
		m = m.WithAnswer(q.ask(ctx, infra.MachineProbe()))
	}
	if len(asked) == 0 || m.Installs && !m.MayVote() {
		return m, nil
	}
	if q.Readings == nil {
		q.Readings = NewReadings()
	}
	m, clusters = q.readClusters(ctx, m)
	if !described && slices.ContainsFunc(clusters, func(c infra.Cluster) bool { return len(c.UnreadNodes()) > 0 }) {
		return q.readClusters(ctx, m.WithAnswer(q.ask(ctx, infra.MachineProbe())))
	}
	return m, clusters
}

// readClusters returns the machine with its staying guests, and the clusters. It reads only what q.Readings lacks.
func (q Inquiry) readClusters(ctx context.Context, m infra.Machine) (_ infra.Machine, clusters []infra.Cluster) {
	r := q.Readings
	select {
	case r.turn <- struct{}{}:
		defer func() { <-r.turn }()
	case <-ctx.Done():
		r = NewReadings() // its reads fail at once, so the nodes count as unread
	}
	if r.clusters == nil {
		r.clusters = slices.Concat(wait.All(q.site.Clusters, 64, func(c *inventory.Cluster) []*clusterReading { return readCluster(ctx, q.connect, c) })...)
	}
	for _, c := range r.clusters {
		if c.Name == m.Cluster && len(q.Stay)+len(q.Arriving) > 0 {
			all := lists.Map(r.clusters, func(c *clusterReading) infra.Cluster { return c.Cluster })
			m = m.WithServers(append(stayingGuests(c.withGuests(ctx, q.connect).Site, m.Name, q.Stay), q.Arriving...), all)
		}
	}
	for _, c := range r.clusters {
		seen := c.Cluster
		seen.Site, seen.SiteErr = nil, nil // another inquiry may have read them
		if seen.NeedsGuests(m) {
			seen = c.withGuests(ctx, q.connect)
		}
		clusters = append(clusters, seen)
	}
	return m, clusters
}

func stayingGuests(site *guest.Site, node string, stay []string) []guest.Guest {
	if site == nil { // the node's gates refuse that
		return nil
	}
	return lists.Filter(site.Guests, func(g guest.Guest) bool { return g.Node == node && slices.Contains(stay, g.SID()) })
}

// ask returns the machine's answer. It is empty for a machine that cannot be asked, such as a VM without an agent.
func (q Inquiry) ask(ctx context.Context, question transport.Command) string {
	if q.inside != nil {
		return q.askInside(ctx, q.inside.Guest, question)
	}
	conn, err := q.connect(ctx, q.Name)
	if err != nil {
		return ""
	}
	answer, _ := conn.Run(ctx, question)
	return string(answer.Stdout)
}

func (q Inquiry) askInside(ctx context.Context, g guest.Guest, question transport.Command) string {
	conn, err := q.connect(ctx, g.Node)
	if err != nil {
		return ""
	}
	answer, _ := guest.Exec(ctx, conn, guest.Detail{Guest: g}, question)
	return string(answer.Stdout)
}

// nodeReading is what one node says about its servers, its votes and its tasks.
type nodeReading struct {
	pve.NodeState
	locations []infra.Location
	answer    infra.Answer
	backups   []string
}

// backupTasks write to or read from a storage for backups.
var backupTasks = []string{"vzdump", "qmrestore", "vzrestore"}

func readNode(ctx context.Context, connect Connector, node string) nodeReading {
	n := nodeReading{NodeState: pve.NodeState{Host: node}, answer: infra.Silent}
	conn, err := connect(ctx, node)
	if err != nil {
		return n
	}
	answers, err := frame.Ask(ctx, conn, probe(pve.MembershipReads(pve.CorosyncQuery{Votes: true}), taskReads), infra.Probe)
	if err != nil || !answers.Ahead.Complete() {
		return n
	}
	n.NodeState = pve.NodeOf(node, answers)
	n.locations, err = infra.Parse(node, answers.Ahead.Results[0])
	workers, tasksErr := parseWorkers(node, answers.Get("workers"))
	n.answer = infra.AnswerOf(errors.Join(err, tasksErr))
	for _, w := range workers {
		if slices.Contains(backupTasks, w.Type) {
			n.backups = append(n.backups, w.String())
		}
	}
	return n
}

// readCluster returns the members of a cluster, together with its silent nodes, and then each node that stands alone.
func readCluster(ctx context.Context, connect Connector, c *inventory.Cluster) []*clusterReading {
	newReading := func() *clusterReading {
		return &clusterReading{Cluster: infra.Cluster{Name: c.Name, Declared: c.Infrastructure, Coverage: infra.Coverage{}, Votes: map[string]*pve.QuorumStatus{}}}
	}
	all := []*clusterReading{newReading()}
	for _, n := range wait.All(c.Nodes, 64, func(node string) nodeReading { return readNode(ctx, connect, node) }) {
		r := all[0]
		if standsAlone := n.answer != infra.Silent && n.Conf == nil && n.LocalConf == nil; standsAlone {
			r = newReading()
			all = append(all, r)
		} else if n.Quorum != nil {
			r.Votes[n.Host] = n.Quorum
		} else {
			r.VotesUnread = r.VotesUnread || n.answer == infra.Silent || n.Unread["quorum"] != ""
		}
		r.Locations, r.Backups = append(r.Locations, n.locations...), append(r.Backups, n.backups...)
		r.Coverage[n.Host] = n.answer
		if n.Writable {
			r.nodes = slices.Insert(r.nodes, 0, n.Host)
		} else if n.answer != infra.Silent {
			r.nodes = append(r.nodes, n.Host)
		}
	}
	return all
}

// withGuests reads the guests once. A node without quorum may be asked, since its guests keep running.
func (c *clusterReading) withGuests(ctx context.Context, connect Connector) infra.Cluster {
	if c.Site == nil && c.SiteErr == nil {
		c.Site, c.SiteErr = members.Ask(ctx, c.nodes, func(ctx context.Context, from string) (*guest.Site, error) {
			return readGuestConfigs(ctx, connect, from)
		})
		if c.SiteErr == nil {
			c.Site.ReadNodes(ctx, c.nodes, connect)
		}
	}
	return c.Cluster
}

func readGuestConfigs(ctx context.Context, connect Connector, from string) (*guest.Site, error) {
	conn, err := connect(ctx, from)
	if err != nil {
		return nil, err
	}
	site, err := guest.Read(ctx, from, conn)
	if err != nil {
		return nil, err
	}
	if why := site.Missing("configs", "storages", "members"); why != "" {
		return nil, errors.New(why)
	}
	return site, nil
}
