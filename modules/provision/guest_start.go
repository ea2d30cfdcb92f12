package provision

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// StartRefusals are the reasons for which guests could not start again as they are, for modules that stop them for a while.
// The caller sets Gate and Override. A guest that an earlier task of the plan changes is judged when the task's turn comes.
func StartRefusals(ctx context.Context, t module.Target, ids ...int) (refusals module.Refusals) {
	if len(ids) == 0 || t.Situation().Rehearsal { // a snapshot has no images, snippets or folders
		return nil
	}
	unknown := func(err error) *module.Refusal {
		return &module.Refusal{Saw: "cannot determine whether the guests can start again: " + err.Error(), Want: "a successful start check", Look: "pxrun status"}
	}
	e, done := earlierOf(t)
	defer done()
	w, err := lookAtGuests(ctx, t, "read the guests", e.joins, ids...)
	if err != nil {
		return module.Refusals{unknown(err)}
	}
	for _, id := range ids {
		g, there := w.Guest(id)
		if _, changed := e.blueprints[id]; changed || !there {
			continue
		}
		l := &lifecycle{Life: Life{ID: id}, kind: g.Kind, name: g.Name}
		err := (&planning{lifecycle: l, guests: w, ctx: ctx, t: t, earlier: e, subject: g.String(), undeclared: true}).admitStart(g)
		flaws, refused := errors.AsType[module.Refusals](err)
		if err != nil && !refused {
			refusals = append(refusals, unknown(err))
		}
		for _, flaw := range flaws {
			flaw.Problem = checks.Problem{Check: "cannot_start", Subject: fmt.Sprintf("%s%d", g.Kind, id)}.Name()
		}
		refusals = append(refusals, flaws...)
	}
	return refusals
}

// admitStart refuses a guest that could not start with the config that it has.
func (p *planning) admitStart(g guest.Guest) error {
	node, _ := p.nodeOf(g)
	if node.Err != nil {
		return node.Err
	}
	have := guestconf.Parse(g.Kind, p.texts[g.ID])
	return p.admit(node, &guestconf.Proposal{ID: g.ID, Before: have, After: have, Starts: true})
}

// mayRestart checks a guest once more just before it is shut down, and asks its node to build the command of a VM's start.
func (l *lifecycle) mayRestart(ctx context.Context, t module.Target, now observed) error {
	if slices.Contains(l.Allow, cannotStart) {
		return nil
	}
	w, err := readGuests(ctx, t, l.ID)
	if err != nil {
		return err
	}
	e, done := earlierOf(t)
	defer done()
	p := &planning{lifecycle: l, guests: w, ctx: ctx, t: t, earlier: e, gate: "restart " + l.String()}
	if err = p.admitStart(now.Guest); err != nil {
		return err
	}
	return p.admitCommand(now.Guest)
}

// admitCommand refuses a VM for which its node cannot build the command of a start.
func (p *planning) admitCommand(g guest.Guest) error {
	if g.Kind != guest.VM {
		return nil
	}
	show := transport.Command{Script: guestconf.ShowCommand, Argv: []string{strconv.Itoa(g.ID)}, Timeout: questionWait}
	r, err := members.Try(p.ctx, p.t, g.Node, show)
	if err != nil || r.Exit == 0 {
		return err
	}
	said := strings.TrimSpace(string(r.Stderr))
	refusal := p.refusalOf(g.Node, guestconf.Flaw{Diagnosis: module.Diagnosis{
		Saw: said[strings.LastIndexByte(said, '\n')+1:],
		Fix: fmt.Sprintf("the VM is still running. Correct the task, or discard a pending change with: qm set %d --revert OPTION", g.ID),
	}})
	refusal.Look = fmt.Sprint("qm pending ", g.ID)
	return refusal
}

// keepWaiting is the reason of a wait as it is.
func keepWaiting(reason error) error { return reason }

// watchStart returns a function that turns the reason of a wait into its end, once a start of the guest has failed. Call it
// before asking for the start: after a reboot and under HA, that is a task of its own, which no call returns.
func watchStart(ctx context.Context, t module.Target, g guest.Guest) func(reason error) error {
	conn, unread := t.Conn(ctx, g.Node)
	var before api.Task
	if unread == nil {
		before, _, unread = failedStart(ctx, conn, g)
	}
	if unread != nil { // an old failure could not be told from a new one; the wait still has its time limit
		return keepWaiting
	}
	return func(reason error) error {
		task, exit, err := failedStart(ctx, conn, g)
		if err != nil || task.UPID == "" || task.UPID == before.UPID {
			return reason
		}
		_, err = task.Outcome(ctx, conn, api.TaskStatus{Exit: exit})
		if failed, ok := errors.AsType[*api.Error](err); ok {
			failed.Call = "start " + g.String()
		}
		return module.Fatal(err)
	}
}

// failedStart is the last start of a guest that has failed on its node, if there is one.
func failedStart(ctx context.Context, conn transport.Conn, g guest.Guest) (task api.Task, exit string, err error) {
	var tasks []struct {
		UPID, Status string
		End          int64 `json:"endtime"`
	}
	kind := map[guest.Kind]string{guest.VM: "qmstart", guest.CT: "vzstart"}[g.Kind]
	params := url.Values{"source": {"all"}, "errors": {"1"}, "typefilter": {kind}, "vmid": {strconv.Itoa(g.ID)}}
	err = api.Do(ctx, conn, api.Get(api.Join("/nodes", g.Node, "tasks"), params), &tasks)
	for _, t := range tasks {
		if t.End > 0 && !strings.HasPrefix(t.Status, "WARNINGS") {
			return api.Task{UPID: t.UPID, Node: g.Node}, t.Status, nil
		}
	}
	return task, "", err
}
