package login

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/guarded"
)

// wayBack is how a change is undone, as scripts that run with sh -e in a private directory.
type wayBack struct {
	// save keeps the old state in the folder "saved", and undo puts it back. look prints the state.
	save, undo, look string
	// activate puts the change into effect, and reactivate the old state.
	activate, reactivate string
	// leaves says what the undo leaves different from before.
	leaves string
}

// protect makes a change prove the logins, and take itself back if they fail. A guard on the host does that also without pxrun.
// It needs root and systemd.
func (g *Guard) protect(ctx context.Context, c *module.Change, f *facts, way wayBack, how string) error {
	if !g.keeps(OfPxrun) {
		return nil
	}
	c.Shown = c.Text() + " (" + how + "reverted unless a new login works)"
	if !f.root || !f.systemd {
		g.attend(c, way)
		return nil
	}
	change := c.Apply
	// A node whose sshd restarts would spoil the proof of another.
	slots := map[string]int{"logins of " + g.host(): 1}
	if len(f.peers) > 0 {
		slots = map[string]int{"logins of the cluster " + g.t.Host().Cluster: 1}
	}
	maps.Copy(slots, c.Slots)
	c.Slots = slots
	c.Apply = func(ctx context.Context, t module.Target) error {
		return g.on(t).try(ctx, f, way, change)
	}
	return guarded.Check(ctx, g.t, g.host())
}

// on is the guard with the target that makes a change.
func (g Guard) on(t module.Target) *Guard {
	g.t = t
	return &g
}

func (g *Guard) try(ctx context.Context, f *facts, way wayBack, change func(context.Context, module.Target) error) error {
	conn, err := g.t.Conn(ctx, g.host())
	if err != nil {
		return module.Untouched(err)
	}
	// Mutates keeps it from being answered by what was fetched before.
	look := transport.Command{Script: way.look + "\nexit 0", Mutates: true, Quiet: true}
	state, err := g.run(ctx, look)
	if err != nil {
		return module.Untouched(err)
	}
	worked, _, err := g.amongNodes(ctx, conn, f)
	if err != nil {
		return module.Untouched(err)
	}
	var failed error
	tries := 0
	err = guarded.Run(ctx, g.t, guarded.Change{
		Name: "login", Nodes: []string{g.host()}, Save: way.save, Activate: way.activate, Restore: way.undo + "\n" + way.reactivate,
		Make: func(ctx context.Context) error { failed = change(ctx, g.t); return failed },
		Prove: func(ctx context.Context, fresh map[string]transport.Conn) error {
			err := g.asBefore(ctx, fresh[g.host()], f, worked)
			if tries++; err != nil && tries > 1 { // sshd locks out a node that fails more often
				return module.Fatal(err)
			}
			return err
		},
		Reverted: func(ctx context.Context, fresh map[string]transport.Conn) error {
			if now, err := fresh[g.host()].Run(ctx, look); err != nil || string(now.Stdout) != state {
				return errors.Join(err, errors.New("the previous state was not restored"))
			}
			return g.asBefore(ctx, fresh[g.host()], f, worked)
		},
	})
	_, reverted := errors.AsType[*module.RevertedError](err)
	if _, untouched := errors.AsType[*module.UntouchedError](failed); reverted && untouched {
		return failed
	}
	if reverted && failed == nil {
		return g.advise(err, way)
	}
	return err
}

func (g *Guard) advise(err error, way wayBack) error {
	return fmt.Errorf("%w\n%sIf you intend to lose this login, add its name to allow_lost_logins: %q or %q", err, way.leaves, OfPxrun, OfNodes)
}

// amongScript logs in to other nodes and from each back to this one, the node $1, as Proxmox VE does. Its input has a line
// "NAME ADDRESS" for each, and the further arguments are this node's addresses. sshd drops more than ten logins at once.
//
//go:embed among_nodes.sh
var amongScript string

// amongNodes returns the logins between the host and the other nodes that work, and what ssh has said of the others.
func (g *Guard) amongNodes(ctx context.Context, conn transport.Conn, f *facts) (work []string, said string, err error) {
	c := transport.Command{Script: amongScript, Argv: []string{shellescape.Quote(f.node)}}
	for _, a := range f.inbound {
		c.Argv = append(c.Argv, a.String())
	}
	for _, m := range f.peers {
		if at, err := netip.ParseAddr(m.IP); err == nil && m.Online && g.keeps(OfNodes) {
			c.Stdin = fmt.Appendf(c.Stdin, "%s %s\n", shellescape.Quote(m.Name), at)
		}
	}
	if c.Stdin == nil {
		return nil, "", nil
	}
	r, err := conn.Run(ctx, c)
	for line := range strings.Lines(string(r.Stdout)) {
		if way, ok := strings.CutPrefix(strings.TrimSpace(line), "works "); ok {
			work = append(work, way)
		} else if line = strings.TrimSpace(line); line != "" {
			said = " (" + line + ")"
		}
	}
	return work, said, err
}

// asBefore proves over a new connection that it runs commands, and that the nodes log in as they did.
func (g *Guard) asBefore(ctx context.Context, conn transport.Conn, f *facts, worked []string) error {
	if err := runs(ctx, conn); err != nil {
		return err
	}
	work, said, err := g.amongNodes(ctx, conn, f)
	lost := lists.Without(worked, work...)
	if slices.Sort(lost); err == nil && len(lost) > 0 {
		return fmt.Errorf("root's login no longer works %s%s", strings.Join(lost, ", "), said)
	}
	return err
}

func runs(ctx context.Context, conn transport.Conn) error {
	c := transport.Command{Argv: []string{"true"}}
	r, err := conn.Run(ctx, c)
	return errors.Join(err, r.Err(c))
}

// How long a new login may take without a guard. After a revert it may have to wait out the pause that follows refused logins.
const loginTime, revertedTime = 15 * time.Second, time.Minute

// attend is protect without a guard on the host: pxrun logs in again after the change, and takes it back itself if it can.
func (g *Guard) attend(c *module.Change, way wayBack) {
	change := c.Apply
	c.Apply = func(ctx context.Context, t module.Target) error {
		g := g.on(t)
		if !g.keeps(OfPxrun) {
			return change(ctx, t)
		}
		if err := g.logIn(ctx, loginTime); err != nil && ctx.Err() == nil {
			t.Warn(g.host(), "a new login fails even before this change: "+err.Error())
			return change(ctx, t)
		}
		return g.attended(ctx, way, change)
	}
}

func (g *Guard) attended(ctx context.Context, way wayBack, change func(context.Context, module.Target) error) error {
	dir := "/"
	in := func(script string) error {
		c := transport.Command{Script: "# keep the way back\nset -e\ncd \"$1\"\n" + script, Argv: []string{dir}, Mutates: true}
		_, err := g.run(context.WithoutCancel(ctx), c)
		return err
	}
	if way.save != "" {
		out, err := g.run(ctx, transport.Command{Argv: []string{"mktemp", "-d"}, Mutates: true})
		if err != nil {
			return module.Untouched(err)
		}
		dir = strings.TrimSpace(out)
		defer in(`rm -rf "$1"`) //nolint:errcheck // only its owner can read it, and /tmp is emptied
		if err := in("mkdir saved\n" + way.save); err != nil {
			return module.Untouched(err)
		}
	}
	if err := change(ctx, g.t); err != nil {
		return err
	}
	var lost error
	if way.activate != "" {
		lost = in(way.activate)
	}
	if lost == nil {
		lost = g.logIn(context.WithoutCancel(ctx), loginTime)
	}
	if lost == nil {
		return nil
	}
	if way.undo == "" {
		return fmt.Errorf("a new login failed after this change: %w\nRepair the login on the host's console", lost)
	}
	if err := errors.Join(in(way.undo+"\n"+way.reactivate), g.logIn(context.WithoutCancel(ctx), revertedTime)); err != nil {
		return fmt.Errorf("a new login failed after this change: %w\nThe login also failed after the change was reverted: %w", lost, err)
	}
	reverted := &module.RevertedError{Cause: fmt.Errorf("the change was reverted, because a new login failed: %w", lost)}
	return g.advise(module.Untouched(reverted), way)
}

// logIn tries a new login. Its error is plain text: the run's own connection works, so the host must not count as unreachable.
func (g *Guard) logIn(ctx context.Context, limit time.Duration) error {
	var last error
	err := g.t.WaitFor(ctx, module.Condition{Name: "a new login works", Timeout: limit, Check: func(ctx context.Context) error {
		conn, err := g.t.Outside().DialAnew(ctx, g.host(), "")
		if err == nil {
			err = runs(ctx, conn)
			_ = conn.Close() // it has shown all that it was for
		}
		if ctx.Err() == nil || last == nil {
			last = err
		}
		return err
	}})
	if err != nil && last != nil {
		return errors.New(last.Error())
	}
	return err
}
