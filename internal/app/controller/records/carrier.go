package records

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Dialed notes how the run's attempt to connect to a host ended. The connection that it returns lets the record travel with the run's commands.
func (m *Mirror) Dialed(host string, conn transport.Conn, err error) (transport.Conn, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	k := m.keeper(host)
	if k.err = err; err != nil {
		return nil, err
	}
	k.conn = conn
	c := &carrier{conn: conn, m: m, host: host}
	c.probe.Store(clusterOf(m.cfg.Site, host) != "")
	return transport.Intercept(conn, c.carry), nil
}

// Unsettled gives the connected nodes if their first answers named a run that may bear on temporary changes, and that the store lacks or has
// an outdated copy of. Otherwise there is no reason to Pull.
func (m *Mirror) Unsettled(store *journal.Store) []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	for id, v := range m.unsettled {
		if local, err := store.Info(id); err != nil || !final(local.Meta, v) {
			return slices.DeleteFunc(slices.Sorted(maps.Keys(m.keepers)), func(host string) bool { return m.keepers[host].conn == nil })
		}
	}
	return nil
}

// Asked reports whether a node has answered, so that Unsettled can know.
func (m *Mirror) Asked() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.asked
}

// carrier puts the mirror's commands in front of the run's, in the same round trip.
type carrier struct {
	conn  transport.Conn
	m     *Mirror
	host  string
	probe atomic.Bool // the host has yet to be asked for unsettled runs
}

func (c *carrier) carry(ctx context.Context, commands []transport.Command, _ transport.Send) ([]transport.Result, error) {
	change, mutates := lists.Find(commands, func(c transport.Command) bool { return c.Mutates })
	if mutates {
		return c.withRecord(ctx, commands, change)
	}
	if len(commands) == 0 || !c.probe.Swap(false) {
		return c.conn.Batch(ctx, commands)
	}
	listed, results, err := behind(ctx, c.conn, listUnsettled, commands, commands[0])
	if listed == nil {
		return results, err
	}
	c.m.mu.Lock()
	defer c.m.mu.Unlock()
	c.m.asked = true
	addUnsettled(c.m.unsettled, listed.Out())
	return results, err
}

func (c *carrier) withRecord(ctx context.Context, commands []transport.Command, change transport.Command) ([]transport.Result, error) {
	m := c.m
	var u *update
	m.mu.Lock()
	k := m.keeper(c.host)
	if !k.carrying && slices.Contains(m.targets(m.failed), c.host) {
		u = m.update(k, m.due)
		k.carrying = u != nil
	}
	m.mu.Unlock()
	if u == nil {
		return c.conn.Batch(ctx, commands)
	}
	written, results, err := behind(ctx, c.conn, u.command, commands, change)
	if written != nil {
		m.acknowledge(c.host, u, written.Err(u.command))
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	k.carrying = false
	return results, err
}

// behind runs commands after first, whose result is nil if it did not end. An error then names the caller's main command.
func behind(ctx context.Context, conn transport.Conn, first transport.Command, commands []transport.Command, main transport.Command) (*transport.Result, []transport.Result, error) {
	first.Timeout = commands[0].Timeout // a host that hangs is given up as soon as without it
	results, err := conn.Batch(ctx, append([]transport.Command{first}, commands...))
	if len(results) > 0 {
		return &results[0], results[1:], err
	}
	if lost, ok := errors.AsType[*transport.LostError](err); ok {
		lost.Command = main.String()
	}
	if late, ok := errors.AsType[*transport.TimeoutError](err); ok {
		late.Command = main.String()
	}
	return nil, nil, err
}
