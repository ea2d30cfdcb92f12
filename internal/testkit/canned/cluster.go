// Package canned tests what a module decides, in tables and without a lab. Its cluster is a set of prepared answers:
// it runs no command, and nothing in it changes unless the row says so. That the commands work is for a story on the
// lab to show.
package canned

import (
	"context"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/infra"
	"github.com/pxrun/pxrun/internal/pve/reach"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/internal/testkit"
)

// Now is the time on all nodes, in seconds since 1970: 2026-03-01 00:00 UTC.
const Now = 1772323200

// Cluster begins as the quorate cluster "lab" of pve1 to pve3, at 192.0.2.11 to 13, without guests.
type Cluster struct {
	// Target stands in for the engine.
	Target *Target

	tb      testing.TB
	mu      sync.Mutex
	members []string
	offline map[string]bool
	silent  map[string]bool
	alive   map[string]bool // by address
	guests  map[int]cannedGuest
	running map[int]bool
	reads   map[string]frame.Answer // by NAME or NAME@NODE
	cut     map[string]bool         // by script
	answers []answer
	effects []effect
	writes  []string
}

type cannedGuest struct{ node, config string }

// kind is the guest's kind, and the folder of its config.
func (g cannedGuest) kind() (kind guest.Kind, folder string) {
	if strings.Contains(g.config, "rootfs:") {
		return guest.CT, "lxc"
	}
	return guest.VM, "qemu-server"
}

type answer struct {
	pattern *regexp.Regexp
	result  transport.Result
}

type effect struct {
	pattern *regexp.Regexp
	fact    Fact
}

// New makes a cluster of which some facts hold.
func New(tb testing.TB, facts ...Fact) *Cluster {
	tb.Helper()
	c := &Cluster{
		tb:      tb,
		members: []string{"pve1", "pve2", "pve3"},
		offline: map[string]bool{},
		silent:  map[string]bool{},
		alive:   map[string]bool{},
		guests:  map[int]cannedGuest{},
		running: map[int]bool{},
		reads:   map[string]frame.Answer{},
		cut:     map[string]bool{},
	}
	c.Target = newTarget(c)
	All(facts...)(c)
	return c
}

// Writes are the commands that would have changed something, as patterns see them.
func (c *Cluster) Writes() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return strings.Join(c.writes, "\n")
}

// conn leads to one node.
type conn struct {
	*Cluster
	node string
}

// Run answers a command. A write succeeds unless it has an answer, and a read without one fails the test.
func (c conn) Run(_ context.Context, cmd transport.Command) (transport.Result, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	text := strings.TrimSpace(fmt.Sprintf("%s: %s\n%s", c.node, testkit.Text(cmd), cmd.Stdin))
	if cmd.Mutates {
		c.writes = append(c.writes, text)
		c.Target.Cache.Clear()
	}
	if c.cut[cmd.Script] {
		return transport.Result{}, nil
	}
	if isFramed(cmd.Script) {
		return transport.Result{Stdout: c.framed(cmd.Script)}, nil
	}
	result := c.answer(cmd, text)
	for _, e := range c.effects {
		if e.pattern.MatchString(text) {
			e.fact(c.Cluster)
		}
	}
	return result, nil
}

func (c conn) answer(cmd transport.Command, text string) transport.Result {
	for _, a := range slices.Backward(c.answers) {
		if a.pattern.MatchString(text) {
			return a.result
		}
	}
	switch {
	case cmd.Mutates:
	case cmd.Script == infra.Probe.Script: // no server is a guest
	case strings.Contains(text, strings.TrimSpace(infra.MachineProbe().Script)): // no machine has clients
	case cmd.Script == reach.Script:
		return transport.Result{Stdout: c.probed(string(cmd.Stdin))}
	case strings.HasSuffix(cmd.Script, " && echo end") && strings.Contains(cmd.Script, "/run/qemu-server/"):
		return transport.Result{Stdout: []byte(c.runningList())}
	default:
		c.tb.Errorf("no answer is prepared for %s", text)
	}
	return transport.Result{}
}

// Batch runs one command after the other.
func (c conn) Batch(ctx context.Context, cmds []transport.Command) (results []transport.Result, _ error) {
	for _, cmd := range cmds {
		r, _ := c.Run(ctx, cmd) // it cannot fail
		results = append(results, r)
	}
	return results, nil
}

// Put counts as the write "put PATH MODE".
func (c conn) Put(ctx context.Context, f transport.File) error {
	_, err := c.Run(ctx, transport.Command{Argv: []string{"put", f.Path, f.Mode.String()}, Mutates: true})
	return err
}

// Get has no file.
func (c conn) Get(_ context.Context, path string, _ io.Writer) error {
	return fmt.Errorf("%s: no file %s", c.node, path)
}

// Close does nothing.
func (conn) Close() error { return nil }

func (c conn) probed(questions string) (out []byte) {
	for line := range strings.Lines(questions) {
		fields := strings.Fields(line)
		number, address := fields[0], fields[2]
		outcome := "0 received, 100% packet loss, time 204ms"
		if c.alive[address] {
			outcome = "5 received, 0% packet loss, time 204ms rtt min/avg/max/mdev = 0.1/0.1/0.1/0.0 ms"
		}
		out = fmt.Appendf(out, "%s ping 5 packets transmitted, %s\n", number, outcome)
	}
	return out
}

func (c conn) runningList() (list string) {
	for _, id := range slices.Sorted(maps.Keys(c.running)) {
		g := c.guests[id]
		if g.node == c.node {
			kind, _ := g.kind()
			list += fmt.Sprintf("%s:%d\n", kind, id)
		}
	}
	return list + "end\n"
}
