package guarded

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/sourcegraph/conc/iter"
)

const (
	// revertTime is what a revert may take beyond the deadline.
	revertTime = 90 * time.Second
	// slowRevertTime is added for a guard that says that it is still reverting. It covers both attempts of guard.sh.
	slowRevertTime = 6 * time.Minute
	// loginsTime is how long new logins may fail on nodes that have reported the change.
	loginsTime = 15 * time.Second
	pollEvery  = 500 * time.Millisecond
)

// run is a trial under way.
type run struct {
	Change
	t     module.Target
	id    string
	nodes []*node

	begun     bool // the first guard may have been told to make the change
	confirmed bool
	doubt     error // what the proof last found wrong
}

func newRun(t module.Target, trial Change) *run {
	r := &run{Change: trial, t: t, id: trial.Name + "-" + strings.ToLower(rand.Text()[:10])}
	for _, name := range trial.Nodes {
		r.nodes = append(r.nodes, &node{t: t, name: name, moved: trial.Address[name]})
	}
	return r
}

// each calls do for some nodes at once. It returns a fatal error before any other.
func each(nodes []*node, do func(*node) error) error {
	errs := iter.Mapper[*node, error]{MaxGoroutines: len(nodes)}.Map(nodes, func(n **node) error { return do(*n) })
	if err, ok := lists.Find(errs, fatal); ok {
		return err
	}
	return cmp.Or(errs...)
}

func fatal(err error) bool {
	_, is := errors.AsType[*module.FatalError](err)
	return is
}

func (r *run) hangUp() {
	for _, n := range r.nodes {
		n.hangUp()
	}
}

// until polls a check. Its error is that of the check, unless the run was interrupted.
func (r *run) until(ctx context.Context, name string, limit time.Duration, check func(context.Context) error) error {
	var last error
	err := r.t.WaitFor(ctx, module.Condition{Name: name, Timeout: limit, Every: pollEvery, Check: func(ctx context.Context) error {
		err := check(ctx)
		if ctx.Err() == nil || last == nil {
			last = err
		}
		return err
	}})
	if err != nil && last != nil && (fatal(last) || errors.Is(err, last)) {
		return last
	}
	return err
}

// prepare puts the trial's folder on each node.
func (r *run) prepare(ctx context.Context) error {
	return each(r.nodes, func(n *node) error {
		conn, err := r.t.Conn(ctx, n.name)
		if err != nil {
			return err
		}
		commands := r.stage(r.id, r.t.Run(), n.name)
		results, err := conn.Batch(ctx, commands)
		for i, result := range results {
			err = cmp.Or(err, result.Err(commands[i]))
		}
		if err != nil {
			return fmt.Errorf("%s: cannot prepare the automatic revert: %w", n.name, err)
		}
		if n.moved != "" {
			return n.t.Outside().MayMove(ctx, n.name, n.moved)
		}
		return nil
	})
}

// try takes the trial from its start to the confirmation.
func (r *run) try(ctx context.Context) error {
	// The first guard makes the ballot that the others watch. No file changes before all are armed.
	for _, nodes := range [][]*node{r.nodes[:1], r.nodes[1:]} {
		if err := r.arm(ctx, nodes); err != nil {
			return err
		}
	}
	if r.Make != nil {
		if err := r.make(ctx); err != nil {
			return err
		}
	}
	r.begun = true
	if _, err := r.nodes[0].send(ctx, verb(r.id, "go")); err != nil { // the change itself may cut the answer off
		r.t.Log(r.nodes[0].name, "no response after starting the change: "+err.Error())
	}
	err := r.until(ctx, "the "+r.Name+" change is in effect", r.Within+revertTime, func(ctx context.Context) error {
		return r.are(ctx, r.nodes, active)
	})
	if err != nil {
		return err
	}
	r.hangUp() // whatever was connected before this moment proves nothing
	err = r.until(ctx, "a new login works", loginsTime, func(ctx context.Context) error { return r.holds(ctx, nil, true) })
	if err != nil {
		return err
	}
	if err := r.until(ctx, "the "+r.Name+" change is verified", r.Within/2, r.proved); err != nil {
		return err
	}
	if _, err := output(ctx, r.nodes[0].fresh, r.confirmation()); err != nil {
		return fmt.Errorf("%s: the confirmation failed: %w", r.nodes[0].name, err)
	}
	r.confirmed = true
	return nil
}

// make lets the guard save the old state, and makes the change. It ends well before the guard would revert.
func (r *run) make(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, r.Within/2)
	defer cancel()
	if err := members.Do(ctx, r.t, r.Nodes[0], verb(r.id, "begin")); err != nil {
		return fmt.Errorf("%s: cannot save the old state: %w", r.Nodes[0], err)
	}
	r.begun = true
	return r.Make(ctx)
}

func (r *run) confirmation() transport.Command {
	c := verb(r.id, "confirm")
	c.Timeout = loginTime
	return c
}

func (r *run) arm(ctx context.Context, nodes []*node) error {
	err := each(nodes, func(n *node) error {
		conn, err := r.t.Conn(ctx, n.name)
		if err != nil {
			return err
		}
		_, err = output(ctx, conn, verb(r.id, "start"))
		_, failed := errors.AsType[*transport.ExitError](err)
		if n.started = !failed; err != nil {
			return fmt.Errorf("%s: cannot start the guard (the process that reverts a failed change): %w", n.name, err)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return r.until(ctx, "the guard is running", r.Within/2, func(ctx context.Context) error { return r.are(ctx, nodes, armed) })
}

// are checks that guards are in a state. One that has given up ends the wait.
func (r *run) are(ctx context.Context, nodes []*node, state string) error {
	return each(nodes, func(n *node) error {
		err := n.look(ctx, r.id)
		switch {
		case err != nil:
			n.silence = err
			return err
		case n.status.givenUp() && n.silence != nil:
			return module.Fatal(fmt.Errorf("%w; %s: %s", n.silence, n.name, n.status.reason()))
		case n.status.givenUp():
			return module.Fatal(fmt.Errorf("%s: %s", n.name, n.status.reason()))
		case n.status.State != state:
			return fmt.Errorf("%s: the guard (automatic revert) is %s", n.name, cmp.Or(n.status.State, "starting"))
		}
		n.silence = nil
		return nil
	})
}

// proved holds when Prove does, all guards still wait, and each node has then taken one more login.
func (r *run) proved(ctx context.Context) error {
	err := r.holds(ctx, r.Prove, true)
	if err == nil {
		r.hangUp()
		err = r.holds(ctx, nil, true)
	}
	if err != nil && ctx.Err() == nil && !errors.Is(err, errEarly) {
		r.doubt = err
	}
	if fatal(err) {
		return err
	}
	guards := r.are(ctx, r.nodes, active)
	for _, n := range r.nodes {
		if n.fresh == nil || n.at != n.moved { // the look had to take another way
			n.hangUp()
			guards = cmp.Or(guards, fmt.Errorf("%s does not respond on the new SSH connection", n.name))
		}
	}
	if fatal(guards) && r.doubt != nil {
		return module.Fatal(fmt.Errorf("%w; %w", r.doubt, guards))
	}
	if fatal(guards) {
		return guards
	}
	return cmp.Or(err, guards)
}

// holds runs a proof over new connections, to the addresses after the change or before it.
func (r *run) holds(ctx context.Context, proof Proof, changed bool) error {
	err := each(r.nodes, func(n *node) error {
		switch {
		case n.fresh != nil:
			return nil
		case changed:
			return n.login(ctx, n.moved)
		}
		return n.login(ctx, "")
	})
	if err != nil || proof == nil {
		return err
	}
	fresh := map[string]transport.Conn{}
	for _, n := range r.nodes {
		fresh[n.name] = n.fresh
	}
	return proof(ctx, fresh)
}
