package records

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/sourcegraph/conc"
)

// keeper is a host that may keep a copy. Mirror.mu guards its fields.
type keeper struct {
	conn     transport.Conn // the run's own; nil if it has none
	writing  chan struct{}  // held during a write of its own
	carrying bool           // a write travels with a command
	size     int64          // of the journal that it has acknowledged
	revision int            // of the header
	err      error          // of the last write
}

// always is a size that no keeper has reached.
const always = math.MaxInt64

func never(string) bool { return false }

func (m *Mirror) keeper(host string) *keeper {
	if m.keepers[host] == nil {
		m.keepers[host] = &keeper{writing: make(chan struct{}, 1)}
	}
	return m.keepers[host]
}

func (m *Mirror) failed(host string) bool { return m.keeper(host).err != nil }

// targets are the hosts that should have the record now. Hosts without a cluster get it only if the run has no cluster, or they are pinned.
func (m *Mirror) targets(failed func(string) bool) []string {
	hosts := slices.DeleteFunc(slices.Clone(m.pinned), failed)
	for cluster, candidates := range m.groups {
		if cluster != "" || len(m.groups) == 1 {
			hosts = append(hosts, place(candidates, func(host string) bool { return m.atWork[host] }, failed)...)
		}
	}
	return hosts
}

// reachableTargets leaves out hosts that have failed, unless all have: then the controller was probably cut off itself.
func (m *Mirror) reachableTargets() []string {
	if hosts := m.targets(m.failed); len(hosts) > 0 {
		return hosts
	}
	return m.targets(never)
}

// holders are the hosts that have a copy, in order.
func (m *Mirror) holders() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(m.keepers)), func(host string) bool { return m.keepers[host].revision == 0 })
}

// flush brings the targets up to a size of the journal. Other hosts replace those that fail.
func (m *Mirror) flush(ctx context.Context, size int64) {
	var tried []string
	for range copies {
		m.mu.Lock()
		hosts := lists.Without(m.reachableTargets(), tried...)
		m.mu.Unlock()
		m.writeAll(ctx, hosts, size)
		tried = append(tried, hosts...)
	}
}

func (m *Mirror) writeAll(ctx context.Context, hosts []string, size int64) {
	var writes conc.WaitGroup
	for _, host := range lists.SortedSet(hosts) {
		writes.Go(func() { m.write(ctx, host, size) })
	}
	writes.Wait()
}

// write sends a host what it lacks, unless it has the journal up to size.
func (m *Mirror) write(ctx context.Context, host string, size int64) {
	m.mu.Lock()
	k := m.keeper(host)
	m.mu.Unlock()
	within, cancel := context.WithTimeout(ctx, writeWithin)
	defer cancel()
	select {
	case k.writing <- struct{}{}:
		defer func() { <-k.writing }()
	case <-within.Done():
		return
	}
	m.mu.Lock()
	u := m.update(k, size)
	m.mu.Unlock()
	if u == nil {
		return
	}
	if _, err := output(within, m.Conn, host, u.command); err == nil || ctx.Err() == nil {
		m.acknowledge(host, u, err)
	}
}

// update is a write, and what the host has after it.
type update struct {
	command  transport.Command
	size     int64
	revision int
}

// update is nil if nothing is to be written. Call it with mu held.
func (m *Mirror) update(k *keeper, size int64) *update {
	if !m.started() || m.superseded || k.size >= size && k.revision == m.header.Revision {
		return nil
	}
	if err := m.encodeFor(k, size); err != nil {
		k.err = err
		return nil
	}
	u := &update{size: m.encoded.to, revision: m.header.Revision}
	script := appendScript
	if k.revision == 0 {
		script = createScript + script
	}
	if m.settled {
		script += settleScript
	}
	u.command = transport.Command{Script: "# record the run\n" + script, Argv: []string{Dir + "/" + m.cfg.Run.ID(), m.version.String(), m.encoded.text}, Mutates: true}
	u.command.InShell = script == appendScript
	return u
}

// encoded is a range of the journal as it is sent to keepers.
type encoded struct {
	from, to int64
	revision int // of the header in it; 0 without one
	text     string
}

// encodeFor makes m.encoded what a keeper lacks, at least up to size. Keepers mostly lack the same, and then share the text.
func (m *Mirror) encodeFor(k *keeper, size int64) error {
	next := encoded{from: k.size, to: m.cfg.Run.Size()}
	var h *header
	if k.revision < m.header.Revision {
		h, next.revision = &m.header, m.header.Revision
	}
	if last := m.encoded; last.text != "" && last.from == next.from && last.revision == next.revision && last.to >= min(size, next.to) {
		return nil
	}
	lines := make([]byte, next.to-next.from)
	_, unread := m.cfg.Run.ReadAt(lines, next.from)
	text, err := encode(h, next.from, lines)
	if err := errors.Join(unread, err); err != nil {
		return err
	}
	next.text = text
	m.encoded = next
	return nil
}

// acknowledge notes the result of a write.
func (m *Mirror) acknowledge(host string, u *update, err error) {
	exit, refused := errors.AsType[*transport.ExitError](err)
	m.mu.Lock()
	k := m.keeper(host)
	switch k.err = err; {
	case err == nil:
		k.size, k.revision = max(k.size, u.size), max(k.revision, u.revision)
	case refused && exit.Exit == exitSuperseded:
		m.superseded, refused = true, false
	case refused:
		refused = k.revision == 0 // else its folder may be gone, and the next write makes it anew
		k.size, k.revision = 0, 0
	}
	cluster := clusterOf(m.cfg.Site, host)
	// Other hosts are often worked on without root, which cannot write there.
	short := refused && cluster != "" && len(place(m.groups[cluster], never, m.failed)) < minCopies
	m.mu.Unlock()
	if short {
		m.warning.Do(func() {
			m.cfg.Warn(fmt.Sprintf("fewer than two nodes can store the run record, "+
				"so another controller may be unable to resume the run: %v\nCheck: df %s, on %s", err, Dir, host))
		})
	}
}

// Conn is the run's connection to a host, or else another one.
func (m *Mirror) Conn(ctx context.Context, host string) (transport.Conn, error) {
	m.mu.Lock()
	conn := m.keeper(host).conn
	m.mu.Unlock()
	if conn != nil {
		return conn, nil
	}
	return m.cfg.Connect(ctx, host)
}
