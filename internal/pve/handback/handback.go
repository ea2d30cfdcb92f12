// Package handback returns guests to HA that an interrupted shutdown has left in the state "ignored".
//
// While pxrun lets HA ignore a guest, a mark in /etc/pve has the HA states before and after (guest.Guest.ShutdownMark). The job
// that has written the mark restores the state, unless its node fails. Any machine can then finish the work from the mark.
package handback

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/remote/detach"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Connector connects to a node.
type Connector = func(ctx context.Context, node string) (transport.Conn, error)

// Mark has a guest's HA state before a shutdown, and the state that it was to get afterwards, or "restart".
type Mark struct{ Before, After string }

// ParseMark reads the text of a mark.
func ParseMark(text string) (m Mark, valid bool) {
	m.Before, m.After, valid = strings.Cut(strings.TrimSpace(text), " ")
	return m, valid
}

// State is the HA state that stops nothing.
func (m Mark) State(running bool) string {
	switch {
	case running:
		return "started"
	case m.After == "restart":
		return m.Before
	}
	return m.After
}

// Suspend lets HA ignore a guest that is to be "started" again, for a caller that has no job.
func Suspend(g guest.Guest) transport.Command {
	return transport.Command{
		Script: `echo "started restart" >"$1" && ha-manager set "$2" --state ignored`,
		Argv:   []string{g.ShutdownMark(), g.SID()}, Mutates: true,
	}
}

// Command gives a guest an HA state, unless its mark is gone.
func Command(g guest.Guest, state string) transport.Command {
	return transport.Command{
		Script: `[ ! -e "$1" ] || { ha-manager set "$2" --state "$3" && rm -f "$1"; }`,
		Argv:   []string{g.ShutdownMark(), g.SID(), state}, Mutates: true,
	}
}

// resetAfter is the watchdog's 60 seconds, with a margin.
const resetAfter = 90 * time.Second

// WasReset reports whether a node's HA agent has fallen silent while it held the watchdog. An agent closes the watchdog ten
// minutes after its last guest is ignored. Its node may then be cut off and still run the guest, which HA would start a second time.
func WasReset(agent ha.LRM, now time.Time) bool {
	return agent.State == "active" && agent.Mode == "active" && now.Sub(agent.Time) > resetAfter
}

// Ignored is a guest that HA ignores because of pxrun.
type Ignored struct {
	guest.Guest
	Since time.Time
	// Busy says that its shutdown is still running, and will restore the HA state.
	Busy    bool
	Running bool
	// State is the HA state to restore, by a Command on Host. Obstacle is set instead if that is not safe now.
	State, Host string
	Obstacle    error

	mark Mark
}

// Read finds such guests through the first of some nodes that has quorum. Without quorum nothing can be known, or changed.
func Read(ctx context.Context, nodes []string, connect Connector) ([]Ignored, error) {
	for _, node := range nodes {
		if s, err := readHA(ctx, node, connect); err == nil && s.Quorate {
			return Find(ctx, s, connect)
		}
	}
	return nil, nil
}

func readHA(ctx context.Context, node string, connect Connector) (*ha.State, error) {
	conn, err := connect(ctx, node)
	if err != nil {
		return nil, err
	}
	return ha.Read(ctx, node, conn)
}

// Find is Read for a caller that has read the HA state. It reads nothing unless HA ignores a guest.
func Find(ctx context.Context, s *ha.State, connect Connector) (found []Ignored, _ error) {
	var guests []guest.Guest
	for _, r := range s.Resources {
		if g, exists := s.Guest(r.SID); exists && r.State == "ignored" {
			guests = append(guests, guest.Named(g))
		}
	}
	if len(guests) == 0 || !s.Quorate {
		return nil, nil
	}
	marked, err := readMarks(ctx, s.From, connect, guests)
	for _, g := range marked {
		if g, stillMarked := g.examine(ctx, s, connect); stillMarked {
			found = append(found, g)
		}
	}
	return found, err
}

// marksScript prints the path, the time and the text of each of some marks that exists.
const marksScript = `for f; do
	if text=$(cat "$f" 2>/dev/null) && time=$(stat -c %Y "$f" 2>/dev/null); then echo "$f $time $text"; fi
done`

func readMarks(ctx context.Context, node string, connect Connector, guests []guest.Guest) (marked []Ignored, _ error) {
	conn, err := connect(ctx, node)
	if err != nil {
		return nil, err
	}
	c := transport.Command{Script: marksScript, Argv: lists.Map(guests, guest.Guest.ShutdownMark), Timeout: 20 * time.Second}
	r, err := conn.Run(transport.Afresh(ctx), c)
	if err := cmp.Or(err, r.Err(c)); err != nil {
		return nil, fmt.Errorf("%s: cannot read why HA ignores guests: %w", node, err)
	}
	for line := range strings.Lines(r.Out()) {
		words := strings.SplitN(line, " ", 3)
		if i := slices.Index(c.Argv, words[0]); i >= 0 && len(words) == 3 {
			seconds, _ := strconv.ParseInt(words[1], 10, 64) // It is only shown.
			if mark, valid := ParseMark(words[2]); valid {
				marked = append(marked, Ignored{Guest: guests[i], Since: time.Unix(seconds, 0), mark: mark})
			}
		}
	}
	return marked, nil
}

// examine asks the guest's node. stillMarked is false if the shutdown has ended meanwhile.
func (g Ignored) examine(ctx context.Context, s *ha.State, connect Connector) (_ Ignored, stillMarked bool) {
	g.Host = g.Node
	err := g.readNode(ctx, connect)
	if err != nil && WasReset(s.LRMs[g.Node], s.Now) {
		g.Host, err = s.From, nil
	}
	if err != nil {
		g.Obstacle = fmt.Errorf("%s may still run the guest, so bring that node back first: %w", g.Node, err)
		return g, true
	}
	if g.Busy {
		return g, true
	}
	g.State, g.Obstacle = g.mark.State(g.Running), g.refuseLock(ctx, connect)
	again, err := readMarks(ctx, g.Host, connect, []guest.Guest{g.Guest})
	return g, err != nil || len(again) > 0
}

func (g *Ignored) readNode(ctx context.Context, connect Connector) error {
	conn, err := connect(ctx, g.Node)
	if err != nil {
		return err
	}
	jobs, err := (&detach.Runner{}).List(ctx, conn)
	if err != nil {
		return err
	}
	g.Busy = slices.ContainsFunc(jobs, func(j detach.Left) bool { return j.State == detach.Running && j.Name == g.ShutdownJob(g.mark.After) })
	g.Running, err = guest.Runs(ctx, conn, g.Guest)
	return err
}

// refuseLock keeps HA from starting a guest whose disks are partly rolled back.
func (g Ignored) refuseLock(ctx context.Context, connect Connector) error {
	conn, err := connect(ctx, g.Host)
	if err != nil {
		return err
	}
	d, err := guest.ReadDetail(ctx, g.Host, conn, g.ID)
	if err == nil && d.Lock == "rollback" {
		return fmt.Errorf("its rollback is unfinished, so repeat that first. On %s: %[2]s unlock %[3]d; %[2]s rollback %[3]d SNAPSHOT", g.Node, g.Kind.Tool(), g.ID)
	}
	return err
}

// Restore requests the guest's HA state.
func (g Ignored) Restore(ctx context.Context, connect Connector) error {
	if g.Obstacle != nil {
		return g.Obstacle
	}
	conn, err := connect(ctx, g.Host)
	if err != nil {
		return err
	}
	c := Command(g.Guest, g.State)
	c.Timeout = time.Minute
	r, err := conn.Run(ctx, c)
	return cmp.Or(err, r.Err(c))
}

// Verify returns nil once HA manages the guest again.
func (g Ignored) Verify(ctx context.Context, connect Connector) error {
	s, err := readHA(transport.Afresh(ctx), g.Host, connect)
	if err != nil {
		return err
	}
	return Managed(s, g.Guest)
}

// ErrFailed says that HA has given up on a guest.
var ErrFailed = errors.New(`the guest's HA state is "error" (check: ha-manager status)`)

// Managed returns nil if the HA manager has taken a guest over, or is disarmed.
func Managed(s *ha.State, g guest.Guest) error {
	switch v, _ := s.Service(g.SID()); {
	case s.Manager != nil && s.Manager.Disarmed != "", v.State == "stopped", v.State == "started" && v.Running:
		return nil
	case v.State == "error":
		return ErrFailed
	default:
		return fmt.Errorf("the guest's HA state is %q (check: ha-manager status)", v.State)
	}
}
