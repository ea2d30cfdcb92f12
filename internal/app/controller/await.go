package controller

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/plan/nodestate"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/powercycle"
	"github.com/pxrun/pxrun/internal/remote/detach"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/modules/cluster"
	"github.com/pxrun/pxrun/modules/upgrade"
)

// A resume or a release first waits for what goes on after a run is interrupted, such as a reboot or the job in which a node
// joins or leaves a cluster. A resume also does what the run would have done next.
//
// It waits up to recoverWithin for Ceph to recover, also after an old reboot: the node may only just be back. Running out of that
// time is not an error. If a node hangs in its boot, it uses the run's grant: the permission for one power cycle through the
// management controller (BMC), with the time at which it is due.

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

// awaitLateNodes lets a node rejoin its cluster that is back only after the time for its reboot has run out.
func (s *session) awaitLateNodes(ctx context.Context, record *journal.Record) error {
	own, known := s.doc.Site.Cluster(record.Meta.Cluster)
	if !known {
		return nil
	}
	rejoining := func(ctx context.Context, h inventory.Host) string {
		if why := s.notBack(ctx, h); why == notRejoined {
			return why
		}
		return ""
	}
	for _, n := range record.History.Nodes.List(own.Nodes) {
		if h, known := s.doc.Site.Host(n.Name); known && n.State == nodestate.Rebooting {
			if err := s.awaitNode(ctx, h, rejoinWithin, "was rebooting", record.History.Last, rejoining); err != nil {
				return err
			}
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
			s.announceWait(fmt.Sprintf("%s %s when the run was interrupted %s ago, and %s.", h.Name, what, humanize.Duration(s.c.Now().Sub(since)), why))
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

const notRejoined = "has not rejoined its cluster yet"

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
	}
	members := lists.Filter(states, func(s pve.NodeState) bool { return s.ClusterName() == node.ClusterName() })
	if !node.IsQuorate() || !node.Members.Online(node.Hostname) || pve.IsOffline(node.Hostname, members) {
		return notRejoined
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

// controllerWithin is how long an automatic resume waits for the node that the dead controller ran on.
const controllerWithin = 10 * time.Minute

// awaitController makes an automatic resume wait for the node on which the run's last process ran.
//
// Suppose that pxrun runs on pve1 and has drained pve2 when pve1 loses power. Another controller takes the run over. Its
// gates would find pve1 down and end the run with pve2 still drained, although pve1 may be back in a minute.
func (s *session) awaitController(ctx context.Context, m journal.Meta, past event.History) error {
	owner := m.Controller
	if len(m.Resumed) > 0 {
		owner = m.Resumed[len(m.Resumed)-1].Controller
	}
	name, _, _ := strings.Cut(machineOf(owner), ".") // root@pve1.example.com gives pve1
	h, known := s.doc.Site.Host(name)
	// If the run itself has rebooted that node, awaitRecovery has already waited for it.
	interrupted := goesOn(past)
	awaited := slices.ContainsFunc(interrupted, func(u event.Unfinished) bool {
		return u.Change.Host == name && u.Change.Action == module.Reboot
	})
	ranOnNode := known && m.Cluster != "" && h.Cluster == m.Cluster
	if !s.req.unattended() || awaited || !ranOnNode {
		return nil
	}
	return s.awaitNode(ctx, h, controllerWithin, "was the controller", past.Last, s.notBack)
}

const (
	// membershipChangeTimeout is awaitNodes' limit for the whole wait, including settleWithin. It is counted from the start
	// of the change. A QDevice may take five minutes.
	membershipChangeTimeout = 6 * time.Minute
	// settleWithin is how long a cluster may take after the job's end to be quorate and complete.
	settleWithin = time.Minute
)

// newMembershipCheck returns a check for a cluster whose membership the given runs were changing. The check returns a
// reason to keep waiting, or "": a job is still running, or has just ended and the cluster has not settled.
func (s *session) newMembershipCheck(runs []string) func(context.Context, inventory.Host) string {
	var ended time.Time // when the check first found no running job
	return func(ctx context.Context, h inventory.Host) string {
		states, jobs := s.readStatesAndJobs(ctx, h)
		for _, job := range jobs {
			if job.State == detach.Running && slices.Contains(runs, job.Run) {
				ended = time.Time{}
				return fmt.Sprintf("the job %q is still running", job.Name)
			}
		}
		now := s.c.Now()
		if ended.IsZero() {
			ended = now
		}
		if now.Sub(ended) >= settleWithin {
			return ""
		}
		return pve.Unsettled(states, h.Name)
	}
}

// readStatesAndJobs reads the nodes of h's cluster in parallel, with the background jobs that runs have left on them.
// It lists a node's jobs before reading its state, so that the state includes the effect of finished jobs.
func (s *session) readStatesAndJobs(ctx context.Context, h inventory.Host) (states []pve.NodeState, jobs []detach.Left) {
	var mu sync.Mutex
	connectAndListJobs := func(ctx context.Context, name string) (transport.Conn, error) {
		conn, err := s.net.Conn(ctx, name) // reused, because a joining node refuses new logins for some seconds
		if err != nil {
			return nil, err
		}
		onNode, _ := (&detach.Runner{}).List(ctx, conn) // if the node does not answer, its state has the error too
		mu.Lock()
		defer mu.Unlock()
		jobs = append(jobs, onNode...)
		return conn, nil
	}
	clusterNodes := s.together(h)
	states = pve.ReadCluster(ctx, clusterNodes, pve.Options{Brief: true}, connectAndListJobs)
	return states, jobs
}

const recoverWithin = 5 * time.Minute

// awaitCeph waits if the past run has begun or completed the reboot of a cluster node. It reads Ceph on the first such node.
func (s *session) awaitCeph(ctx context.Context, past event.History) error {
	if endedByItself := past.Ended && past.Status != event.Cancelled; endedByItself {
		return nil
	}
	for _, begun := range append(goesOn(past), past.Rebooted...) {
		if host, known := s.doc.Site.Host(begun.Change.Host); known && host.Cluster != "" && begun.Change.Action == module.Reboot {
			return s.awaitNode(ctx, host, recoverWithin, "was rebooting", begun.Since, s.describeCephRecovery)
		}
	}
	return nil
}

// describeCephRecovery returns the reason to keep waiting, or "" if the placement groups are clean or cannot be read.
func (s *session) describeCephRecovery(ctx context.Context, h inventory.Host) string {
	conn, err := s.net.Open(ctx, h)
	if err != nil {
		return ""
	}
	defer func() { _ = conn.Close() }() // it was only read
	c, err := ceph.ReadCluster(ctx, h.Name, conn)
	if err != nil || !c.Answers {
		return ""
	}
	if whyNotClean := c.Status.Clean(); whyNotClean != "" {
		return "Ceph has not recovered yet (" + whyNotClean + "; if the node has not rebooted, its timer pxrun-osds starts the OSDs within 3 minutes)"
	}
	return ""
}

// minRebootWait is the shortest time that a rebooting node gets to respond.
const minRebootWait = 20 * time.Second

// powerCycleHungNodes uses the grant of each interrupted reboot whose node hangs, and returns messages for the journal. After a
// power cycle it sets the change's Since to now, so that the caller's wait for the node starts again.
func (s *session) powerCycleHungNodes(ctx context.Context, run string, interrupted []event.Unfinished) (messages []string, _ error) {
	hosts := &powerCycleHosts{s: s}
	defer hosts.close()
	for i, unfinished := range interrupted {
		node, known := s.doc.Site.Host(unfinished.Change.Host)
		if !known || unfinished.Change.Action != module.Reboot {
			continue
		}
		grant, dueIn := powercycle.Granted(ctx, hosts, run, node.Name)
		if grant == nil {
			continue
		}
		// This waits until the node is back or the time is up. It fails only if ctx is cancelled.
		if err := s.awaitNode(ctx, node, max(dueIn, minRebootWait), "was rebooting", unfinished.Since, s.notBack); err != nil {
			return messages, err
		}
		if cycled := s.powerCycleIfUnreachable(ctx, hosts, node.Name, grant); cycled {
			messages = append(messages,
				node.Name+": did not respond after its reboot, so it was power-cycled through its BMC at "+grant.Address())
			interrupted[i].Since = s.c.Now()
		}
	}
	return messages, nil
}

func (s *session) powerCycleIfUnreachable(ctx context.Context, hosts *powerCycleHosts, node string, grant *powercycle.Switch) bool {
	if _, err := hosts.Conn(ctx, node); err == nil {
		_ = grant.Revoke(ctx, hosts) // the grant expires in any case
		return false
	}
	if err := grant.Cycle(ctx, hosts); err != nil {
		s.warn(node + ": cannot power-cycle the node: " + err.Error())
		return false
	}
	s.c.View.Info("Power-cycling " + node + ".")
	return true
}

// powerCycleHosts implements powercycle.Hosts for use before the engine has connected.
type powerCycleHosts struct {
	s    *session
	mu   sync.Mutex
	open []transport.Conn
}

func (d *powerCycleHosts) Site() *inventory.Site { return d.s.doc.Site }

func (d *powerCycleHosts) Conn(ctx context.Context, host string) (transport.Conn, error) {
	h, _ := d.Site().Host(host)
	conn, err := d.s.net.Open(ctx, h)
	if err == nil {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.open = append(d.open, conn)
	}
	return conn, err
}

func (d *powerCycleHosts) close() {
	for _, conn := range d.open {
		_ = conn.Close() // every command has answered
	}
}
