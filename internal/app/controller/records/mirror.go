package records

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/reasons"
	"github.com/pxrun/pxrun/internal/plan/resume/replay"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/pxrun/pxrun/internal/plan/undo"
	"github.com/pxrun/pxrun/inventory"
	"github.com/sourcegraph/conc"
)

const (
	// heartbeat is how often a living run touches its record, liveFor how long that counts.
	heartbeat = 30 * time.Second
	liveFor   = 100 * time.Second
	// linger is how long progress waits for a change to travel with.
	linger = time.Second
	// writeWithin bounds a write to one host; closeWithin, the last one.
	writeWithin = 10 * time.Second
	closeWithin = 5 * time.Second
)

// ErrSuperseded says that the nodes have a newer record of the run than this process.
var ErrSuperseded = errors.New("another controller has continued the run")

// Config is what a Mirror needs.
type Config struct {
	Run  *journal.Run
	Site *inventory.Site
	// Connect reaches nodes that the run itself has not connected to.
	Connect engine.Connect
	// Export gives the invocation as nodes may have it.
	Export func(journal.Meta) journal.Meta
	// Disruptive reports whether a change may take its host away.
	Disruptive func(module.Change) bool
	Warn       func(text string)
}

// Mirror copies a run's journal to nodes. It is an event.Sink and event.Syncer that must come after the journal. It writes nothing before the
// first change or pause, or Start.
type Mirror struct {
	cfg     Config
	wake    chan struct{}
	stop    context.CancelFunc
	running conc.WaitGroup
	warning sync.Once

	mu          sync.Mutex
	keepers     map[string]*keeper
	groups      map[string][]string // candidates by cluster
	pinned      []string            // hosts without a cluster that have a temporary change
	steps       map[string][]string // hosts of the tasks under way
	atWork      map[string]bool     // the hosts on which a rolling block is working
	scriptUndos map[string]bool     // the IDs of the undos of hooks and scripts
	version     version
	header      header // revision 0 until the mirror has started
	settled     bool
	encoded     encoded // for the latest write
	// Sizes of the journal: up to barrier it must be on the nodes before a change begins, up to due within linger.
	barrier, due int64
	superseded   bool
	unsettled    map[string]version // by run
	asked        bool               // a node has listed its unsettled runs

	revertsOtherRun bool // the resume of that run needs this record, even if the undo has failed
}

// NewMirror makes a mirror, which must be closed before the connections and the journal.
func NewMirror(cfg Config) *Mirror {
	ctx, stop := context.WithCancel(context.Background())
	m := &Mirror{
		cfg: cfg, wake: make(chan struct{}, 1), stop: stop, keepers: map[string]*keeper{}, groups: map[string][]string{},
		steps: map[string][]string{}, atWork: map[string]bool{}, scriptUndos: map[string]bool{}, unsettled: map[string]version{},
	}
	m.running.Go(func() { m.beat(ctx) })
	return m
}

// AddCandidates makes hosts, and the other nodes of their clusters, candidates to keep the record.
func (m *Mirror) AddCandidates(hosts []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.cover(hosts...)
}

func (m *Mirror) cover(hosts ...string) {
	add := func(cluster, host string) {
		m.groups[cluster] = lists.AppendNew(m.groups[cluster], host)
	}
	for _, host := range hosts { // these are connected already, so they come first
		add(clusterOf(m.cfg.Site, host), host)
	}
	for name := range m.groups {
		if c, ok := m.cfg.Site.Cluster(name); ok {
			for _, node := range c.Nodes {
				add(name, node)
			}
		}
	}
}

// coverUndo gives a copy to the host of an undo, or to its cluster. No other copy is trusted with that host's commands.
func (m *Mirror) coverUndo(host string) {
	if m.cover(host); clusterOf(m.cfg.Site, host) == "" {
		m.pinned = append(m.pinned, host)
	}
}

// Start writes the record now, which supersedes those of the run's earlier processes.
func (m *Mirror) Start(ctx context.Context) error {
	m.mu.Lock()
	err := m.start()
	m.barrier = m.cfg.Run.Size()
	m.mu.Unlock()
	if err != nil {
		return err
	}
	return m.Sync(ctx)
}

func (m *Mirror) started() bool { return m.header.Revision > 0 }

func (m *Mirror) start() error {
	if m.started() {
		return nil
	}
	err := m.cfg.Run.Update(func(meta *journal.Meta) { meta.Generation, meta.Remote = NextGeneration(*meta), nil })
	if err != nil {
		return err
	}
	for _, p := range m.cfg.Run.History().Pending {
		m.coverUndo(p.Undo.Host)
		m.scriptUndos[p.ID] = p.Undo.Origin != nil
	}
	meta := m.cfg.Run.Meta()
	m.version, m.header = versionOf(meta), header{Revision: 1, Meta: m.cfg.Export(meta)}
	return nil
}

// NextGeneration is the generation of the process that has just created or resumed a run.
func NextGeneration(m journal.Meta) int {
	if len(m.Resumed) == 0 {
		return 1
	}
	return m.Generation + 1
}

// Handle notes how soon an event must reach the nodes.
func (m *Mirror) Handle(_ context.Context, e event.Event) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch b := e.Body.(type) {
	case event.StepStarted:
		m.steps[e.Step] = b.Hosts
	case event.StepDone:
		delete(m.steps, e.Step)
	case event.NodeStarted:
		m.atWork[e.Host] = true
	case event.Waiting:
		if b.Code == reasons.Soak {
			m.soon()
		}
	case event.NodeDone:
		delete(m.atWork, e.Host)
		m.soon()
	case event.UndoRegistered:
		m.coverUndo(e.Host)
		if b.Undo.Origin != nil { // a script makes its change without a further announcement
			m.scriptUndos[b.ID] = true
			m.soon()
			m.barrier = m.due
			return m.start()
		}
	case event.ChangeStarted:
		hostless := b.Outside != "" && !m.started() // such a run must not wait for nodes
		if b.Change.Asks || hostless {
			return nil
		}
		if m.soon(); !m.canTravel(e.Step, b.Change) {
			m.barrier = m.due
		}
		return m.start()
	case undo.Started: // a successor must not rely on the temporary change
		m.revertsOtherRun = m.revertsOtherRun || b.Of != ""
		if m.soon(); m.started() || len(m.cfg.Run.Meta().Resumed) == 0 {
			m.cover(e.Host)
			m.barrier = m.due
			return m.start()
		}
	case event.UndoDone:
		if m.soon(); b.ByChange && m.scriptUndos[b.ID] { // a successor must not revert work that has succeeded
			m.barrier = m.due
		}
		if len(m.cfg.Run.Meta().Resumed) == 0 { // a resumed run needs the lease first
			m.cover(e.Host)
			return m.start()
		}
	case event.Paused, event.Continued, event.Rejected: // a successor must know each question and its answer
		m.soon()
		m.barrier = m.due
		return m.start()
	case event.StageDone, rollbacks.Report: // a successor must not repeat it
		m.soon()
		if m.started() {
			m.barrier = m.due
		}
	case module.PackageSet, module.VersionCheck, rollbacks.Installing, rollbacks.Restoring, module.InPlace, module.Stays, replay.Batch:
		m.soon()
	}
	return nil
}

// canTravel reports whether the announcement of a change may travel with the task's own commands: the task works on all keepers, and a
// successor could do without the announcement.
func (m *Mirror) canTravel(step string, c module.Change) bool {
	return c.Undo == nil && len(m.atWork) == 0 && !m.cfg.Disruptive(c) &&
		lists.ContainsAll(m.steps[step], m.targets(m.failed))
}

func (m *Mirror) soon() {
	m.due = m.cfg.Run.Size()
	select {
	case m.wake <- struct{}{}:
	default:
	}
}

// Sync waits until announced changes are on the nodes. It fails only if the run was superseded: a cluster that is too ill to keep a record
// must still be repairable.
func (m *Mirror) Sync(ctx context.Context) error {
	m.mu.Lock()
	barrier := m.barrier
	m.mu.Unlock()
	if barrier == 0 {
		return nil
	}
	m.flush(ctx, barrier)
	m.mu.Lock()
	if m.barrier == barrier && ctx.Err() == nil {
		m.barrier = 0
	}
	m.mu.Unlock()
	return m.Err()
}

// Err is a *engine.LostLeaseError once a node has shown a later generation of the run.
func (m *Mirror) Err() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.superseded {
		return &engine.LostLeaseError{Cause: ErrSuperseded}
	}
	return nil
}

// beat writes what found no change to travel with, and the heartbeat. That also retries hosts that have failed.
func (m *Mirror) beat(ctx context.Context) {
	pulse := time.NewTicker(heartbeat)
	defer pulse.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-pulse.C:
			m.mu.Lock()
			hosts := slices.Concat(m.targets(m.failed), m.targets(never))
			m.mu.Unlock()
			m.writeAll(ctx, hosts, always)
		case <-m.wake:
			m.mu.Lock()
			due := m.due
			m.mu.Unlock()
			if engine.SystemClock().Sleep(ctx, linger) == nil {
				m.flush(ctx, due)
			}
		}
	}
}

// NoteBlocks adds the rolling blocks that a script has come to since the record was begun.
func (m *Mirror) NoteBlocks() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.started() {
		m.header.Revision++
		m.header.Meta.Blocks = m.cfg.Run.Meta().Blocks
		m.soon()
	}
}

// Close writes the end of the record to all hosts that have a part of it. Further calls do nothing.
func (m *Mirror) Close() error {
	m.stop()
	m.running.Wait()
	m.mu.Lock()
	if !m.started() || m.header.Final > 0 {
		m.mu.Unlock()
		return nil
	}
	h := m.cfg.Run.History()
	rolledBack := len(rollbacks.RollbacksIn(h.Rollback)) > 0 // every machine that knows the upgrade must learn of it
	m.settled = h.Ended && !rolledBack && !m.revertsOtherRun && len(h.Pending)+len(h.Undone)+len(h.Terms.Owed()) == 0
	m.header.Revision++
	m.header.Final = m.cfg.Run.Size()
	hosts := slices.Concat(m.reachableTargets(), m.holders())
	m.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), closeWithin)
	defer cancel()
	m.writeAll(ctx, hosts, always)
	return nil
}
