package controller

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/remote/detach"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/modules/cluster"
	"github.com/pxrun/pxrun/modules/upgrade"
)

const (
	// restartWithin is how long after its restart was begun a node is waited for: the module reboot gives it as long. Who gives a run up waits less.
	restartWithin = 30 * time.Minute
	releaseWithin = 10 * time.Minute
	restartEvery  = 2 * time.Second
	// rejoinWithin is how long a node that answers again may take to be in its cluster.
	rejoinWithin = 2 * time.Minute
)

// awaitNodes waits for the nodes that runs were upgrading, restarting, or taking into a cluster when they were cut off: all that goes on by itself.
// Nothing can be said of the cluster before they are through, and a guest that is brought to a node right before it goes down goes down with it. What
// does not come to its end is for the gates to tell.
func (s *session) awaitNodes(ctx context.Context, runs []string, cut []event.Unfinished, within time.Duration) error {
	for _, u := range cut {
		limit := u.Since.Add(within).Sub(s.c.Now())
		reforms := cluster.Reforms(u.Change)
		if reforms {
			limit -= max(0, within-membershipChangeTimeout)
		}
		h, known := s.doc.Site.Host(u.Change.Host)
		if !known || limit <= 0 {
			continue
		}
		var err error
		switch {
		case u.Change.Action == module.Reboot:
			err = s.awaitNode(ctx, h, limit, "was rebooting", u.Since, s.notBack)
		case u.Change.ID == h.Name+"/"+upgrade.Job:
			err = s.awaitNode(ctx, h, limit, "was being upgraded", u.Since, s.installing)
		case reforms:
			err = s.awaitNode(ctx, h, limit, fmt.Sprintf("was changing its cluster (%s)", u.Change.Summary), u.Since, s.newMembershipCheck(runs))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *session) awaitNode(ctx context.Context, h inventory.Host, limit time.Duration, what string, since time.Time, look func(context.Context, inventory.Host) string) error {
	waiting, done := context.WithTimeout(ctx, limit)
	defer done()
	for told := false; ; told = true {
		why := look(waiting, h)
		if why == "" || waiting.Err() != nil {
			return context.Cause(ctx)
		}
		if !told {
			text := fmt.Sprintf("%s %s when the run was interrupted %s ago, and %s. Waiting.", h.Name, what, humanize.Duration(s.c.Now().Sub(since)), why)
			s.c.View.Info(text)
		}
		_ = wait.Sleep(waiting, restartEvery) // the loop looks at the context
	}
}

// installing says that the packages of a node are still being installed; "" if they are not, or nobody can tell.
func (s *session) installing(ctx context.Context, h inventory.Host) string {
	conn, err := s.net.Open(ctx, h)
	if err != nil {
		return ""
	}
	defer func() { _ = conn.Close() }() // it was only read
	jobs, err := (&detach.Runner{}).List(ctx, conn)
	if err == nil && slices.ContainsFunc(jobs, func(j detach.Left) bool { return j.Name == upgrade.Job && j.State == detach.Running }) {
		return "its packages are still being installed"
	}
	return ""
}

// notBack says what a node lacks that restarts; "" if it is back, or did not go down at all.
func (s *session) notBack(ctx context.Context, h inventory.Host) string {
	hosts := s.together(h)
	var conns []transport.Conn
	dials := make(chan transport.Conn, len(hosts)) // a connection that outlived the restart would be a dead one
	states := pve.ReadCluster(ctx, hosts, pve.Options{Brief: true}, func(ctx context.Context, name string) (transport.Conn, error) {
		host, _ := s.doc.Site.Host(name)
		conn, err := s.net.Open(ctx, host)
		if err == nil {
			dials <- conn
		}
		return conn, err
	})
	close(dials)
	for conn := range dials {
		conns = append(conns, conn)
	}
	for _, conn := range conns {
		_ = conn.Close() // it was only read
	}
	return stillAway(states, h.Name)
}

// together are the nodes of a host's cluster, or the host alone.
func (s *session) together(h inventory.Host) []string {
	if c, ok := s.doc.Site.Cluster(h.Cluster); ok {
		return c.Nodes
	}
	return []string{h.Name}
}

// stillAway is notBack by what the nodes of a cluster say.
func stillAway(states []pve.NodeState, host string) string {
	i := slices.IndexFunc(states, func(s pve.NodeState) bool { return s.Host == host })
	node := states[i]
	_, _, going := node.GoingDown()
	switch {
	case node.Err != nil:
		return "is not responding yet"
	case going:
		return "has not shut down yet"
	case node.Conf == nil && node.LocalConf == nil:
		return ""
	case !node.Writable || node.Quorum == nil || !node.Quorum.Quorate:
		return "has not rejoined its cluster yet"
	}
	for _, s := range states {
		if s.Err == nil && s.Writable && s.ClusterName() == node.ClusterName() && !s.Members.Online(node.Hostname) {
			return "has not rejoined its cluster yet"
		}
	}
	return ""
}

// cutOff are the changes of runs that may go on by themselves, since the runs were interrupted or their processes went away.
func cutOff(store *journal.Store, runs []string) ([]event.Unfinished, error) {
	var all []event.Unfinished
	for _, id := range runs {
		record, err := store.Load(id)
		if err != nil {
			return nil, WithJournalExitCode(err)
		}
		all = append(all, goesOn(record.History)...)
	}
	return all, nil
}

func goesOn(h event.History) []event.Unfinished { return slices.Concat(h.Unknown, h.GoesOn) }
