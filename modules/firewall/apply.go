package firewall

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/permit"
	fw "github.com/pxrun/pxrun/internal/pve/firewall"
	"github.com/pxrun/pxrun/modules/internal/guarded"
)

// try makes the change under a guard on each node that loads the file.
func (w *world) try(ctx context.Context, t module.Target, want fw.File) error {
	// A task of the same parallel block may have changed another scope since the plan.
	now, err := look(ctx, t, w.args)
	if err == nil && now.texts[w.at.path()] != w.texts[w.at.path()] {
		err = errors.New("somebody else has changed " + w.at.path() + ": plan again")
	}
	if err == nil {
		err = now.prove(t, want, func(string, string) {})
	}
	if err != nil {
		return module.Untouched(err)
	}
	file := guarded.File{Path: w.at.path()}
	if old, exists := w.texts[file.Path]; exists {
		file.Old = append([]byte{}, old...)
	}
	if text := want.Rewrite(w.texts[file.Path]); text != "" {
		file.New = []byte(text)
	}
	before, err := guarded.Baseline(ctx, t, w.affected()...)
	if err != nil {
		return module.Untouched(err)
	}
	restore := "load"
	if len(now.failing()) > 0 {
		restore = "load_as_before"
	}
	return guarded.Run(ctx, t, guarded.Change{
		Name: name, Nodes: w.affected(), Files: []guarded.File{file},
		Activate: daemonScript + "load" + w.untrack(), Rescue: "pve-firewall stop", Restore: daemonScript + restore,
		Prove: before.Prove, Reverted: before.Reverted,
	})
}

// untrack makes the kernel forget corosync's connections, if the plan has not proved them. They would survive rules that
// close them, pass the trial, and fail at the next reboot.
func (w *world) untrack() (script string) {
	if !slices.Contains(w.AllowClosed, fw.Corosync) {
		return ""
	}
	var ports []int
	for _, flow := range w.state.Flows() {
		if port := flow.Ports.First; flow.Name == fw.Corosync && !slices.Contains(ports, port) {
			ports = append(ports, port)
			script += fmt.Sprintf("\nconntrack -D -p udp --dport %d >/dev/null 2>&1 || [ $? = 1 ]", port) // 1: there was none
		}
	}
	if script == "" {
		return ""
	}
	return "\ncommand -v conntrack >/dev/null || { echo 'the package conntrack is needed to try corosync: install it'; exit 1; }" + script
}

// fencing refuses to try corosync's links where the HA watchdog could fire before the revert.
func (w *world) fencing(ctx context.Context, t module.Target) error {
	if !slices.Contains(w.AllowClosed, fw.Corosync) {
		return nil // the plan has proved them
	}
	r, err := guarded.Fencing(ctx, t, w.affected()[0], w.at == clusterPlace)
	switch {
	case r == nil:
		return err
	case w.AllowFencing:
		t.Warn(r.Host, r.Saw)
		return nil
	}
	r.Gate = w.gate
	module.Offer(r, permit.Set("allow_fencing", true))
	r.Fix = "allow corosync traffic and remove \"corosync\" from allow_closed; or " + r.Fix
	return r
}

// awaitTrials waits until no node has an open trial, whose files would not be final.
func awaitTrials(ctx context.Context, t module.Target, nodes []string) error {
	for _, node := range nodes {
		if err := guarded.Check(ctx, t, node); err != nil {
			return err
		}
	}
	return nil
}

func reachable(ctx context.Context, t module.Target) []string {
	return slices.DeleteFunc(slices.Clone(t.Cluster().Nodes), func(node string) bool {
		_, err := t.Conn(ctx, node)
		return err != nil
	})
}
