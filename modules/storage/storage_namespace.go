package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

var errNamespace = errors.New("the Backup Server refuses to list the namespace")

const namespaceFix = "correct the \"namespace\" argument. Alternatively, create the namespace on the server and give the user access to it"

// listNamespace lists the backups of a storage. Proxmox VE calls a storage active whether or not its namespace exists.
func listNamespace(id string, seconds int) transport.Command {
	return transport.Command{
		Script: "# list a namespace\n" + `timeout -k 1 "$2" pvesm list "$1" >/dev/null`,
		Argv:   []string{id, strconv.Itoa(seconds)}, Timeout: actTimeout,
	}
}

// namespaceRefused returns errNamespace if the server has answered with a status of 4xx (list_volumes in PBSPlugin.pm).
func namespaceRefused(id, namespace string, r transport.Result) error {
	_, said, _ := strings.Cut(string(r.Stderr), "error listing snapshots - ")
	if !strings.HasPrefix(said, "4") {
		return nil
	}
	return fmt.Errorf("storage %s: %w %s (%s)", id, errNamespace, namespace, strings.TrimSpace(said))
}

// proveNamespace fails if no backup could be stored in the namespace.
func proveNamespace(ctx context.Context, t module.Target, node, id, namespace string) error {
	c := listNamespace(id, int(time.Minute.Seconds()))
	r, err := members.Try(ctx, t, node, c)
	if err != nil {
		return err
	}
	if err := namespaceRefused(id, namespace, r); err != nil {
		return fmt.Errorf("%s: %w: %s", node, err, namespaceFix)
	}
	if r.Exit != 0 {
		t.Warn(node, fmt.Sprintf("namespace %s of storage %s could not be checked: %v", namespace, id, r.Err(c)))
	}
	return nil
}

// revertNamespace gives a storage its former namespace after the new one has failed, so that its backups go on.
func revertNamespace(ctx context.Context, t module.Target, host string, a storageArgs, made []storage.Difference, failure error) error {
	for _, d := range made {
		if d.Option != "namespace" {
			continue
		}
		c := setCommand(a, []storage.Difference{{Option: d.Option, Want: d.Have}}, nil, "")
		if err := run(ctx, t, host, "pvesm set "+a.ID, a, c); err != nil {
			return errors.Join(failure, err)
		}
		return fmt.Errorf("%w; the change of namespace was reverted", failure)
	}
	return failure
}

// namespaceProbe is the plan's check of a declared namespace. A refusal comes at once, so it does not wait for a long list.
func (a *storageArgs) namespaceProbe(t module.Target) (module.Probe, bool) {
	if a.wanted()["namespace"] == "" || cmp.Or(a.Type, "pbs") != "pbs" {
		return module.Probe{}, false
	}
	for _, node := range t.Cluster().Nodes {
		if len(a.Nodes) == 0 || a.Nodes[0] == node {
			return module.Probe{Host: node, Command: listNamespace(cmp.Or(a.ID, t.Task()), storage.HangSeconds)}, true
		}
	}
	return module.Probe{}, false
}

// reportNamespace makes a finding of a namespace that is configured and does not work.
func (w *world) reportNamespace(ctx context.Context, t module.Target, a storageArgs) {
	probe, declared := a.namespaceProbe(t)
	if !declared || !w.View.Online(probe.Host) {
		return
	}
	r, _ := members.Try(ctx, t, probe.Host, probe.Command) // warnSilent reports a server that does not answer
	if err := namespaceRefused(a.ID, a.wanted()["namespace"], r); err != nil {
		t.Output().Found(finding.Finding{Subject: "storage " + a.ID, State: finding.Failing, Text: err.Error(), Fix: namespaceFix})
	}
}
