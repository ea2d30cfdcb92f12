package behind

import (
	"context"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/internal/pve/patch"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Guests and other hosts answer the same command, that of package patch.

func statusCommand(limit time.Duration) transport.Command {
	c := patch.Status()
	c.Timeout = limit
	return c
}

// readInside reads a guest through its node.
func readInside(ctx context.Context, node transport.Conn, g guest.Guest, limit time.Duration) (patch.State, error) {
	r, err := guest.Exec(ctx, node, guest.Detail{Guest: g}, statusCommand(limit))
	if err = patch.Explain(r, err); err != nil {
		return patch.State{}, err
	}
	return patch.ParseStatus(r)
}

func (r reader) readHost(ctx context.Context, name string) Machine {
	ctx, cancel := r.limited(ctx)
	defer cancel()
	m := Machine{Kind: Host, Name: name}
	conn, err := r.net.Conn(ctx, name)
	if err != nil {
		return m.unknown(r.explain(ctx, err))
	}
	result, err := conn.Run(ctx, statusCommand(r.Limit))
	if err != nil {
		return m.unknown(r.explain(ctx, err))
	}
	state, err := patch.ParseStatus(result)
	if err != nil {
		return m.unknown(r.explain(ctx, err))
	}
	return m.with(state, time.Now())
}

// with fills the row from the machine's answer. Kept-back updates count, because nobody has chosen to do without them.
func (m Machine) with(s patch.State, now time.Time) Machine {
	m.Patched, m.Reboot = s.PatchedAt, &Reboot{Due: s.NeedsReboot, Outdated: s.Outdated, OutdatedUnknown: s.OutdatedUnknown}
	if s.NeedsReboot {
		m.Reboot.Reasons = []string{s.RebootCause}
	}
	switch {
	case len(s.Unfinished) > 0:
		m.Unfinished = "the installation of " + humanize.Few(s.Unfinished, 4) + " is unfinished"
	case s.Begun:
		m.Unfinished = "pxrun has begun an installation, and has not verified it"
	}
	if s.Unreadable != nil {
		m.Reason = firstLine(s.Unreadable.Detail)
		return m.judged()
	}
	pending := slices.Concat(s.Updates, s.KeptBack)
	m.Updates = &health.Updates{
		Packages: append([]string{}, patch.Names(pending)...),
		Fetched:  now.Add(-s.ListAge).UTC().Truncate(time.Second), Age: s.ListAge, Incomplete: health.IncompleteLists(s.ListAge, s.Repositories),
	}
	if s.KnowsSecurity {
		security := lists.Filter(pending, func(p patch.Package) bool { return p.Security })
		m.Updates.Security = append([]string{}, patch.Names(security)...)
	}
	m.KeptBack, m.Held = patch.Names(s.KeptBack), patch.Names(slices.Concat(s.Held, s.Phased))
	return m.judged()
}
