// Package held keeps a site from undoing a maintenance, a cluster stop, a replacement or a recovery that is in progress.
// It reads the records that those keep on the nodes.
package held

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/pve/drainrecord"
	"github.com/pxrun/pxrun/internal/pve/power"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/sourcegraph/conc/iter"
)

// Thing is what a procedure can hold. The kinds are those of the record of a cluster stop, and two more.
type Thing struct{ kind, name string }

// Node is a node that is out of service: no guest is started on it.
func Node(name string) Thing { return Thing{power.Stopped, name} }

// Onboot is a guest's onboot that is turned off.
func Onboot(sid string) Thing { return Thing{power.Onboot, sid} }

// HAState is the requested state of an HA resource.
func HAState(sid string) Thing { return Thing{power.HAState, sid} }

// HAServices are the stopped HA services of a node.
func HAServices(node string) Thing { return Thing{power.HAOff, node} }

// Flag is a flag of Ceph, for one host or with "" for all.
func Flag(flag, host string) Thing { return Thing{power.Flag, strings.TrimSpace(flag + " " + host)} }

// HANodes is an HA group or rule that a node was taken out of.
func HANodes(name string) Thing { return Thing{"ha-nodes", name} }

// HARule is an HA rule that a drain has disabled.
func HARule(name string) Thing { return Thing{"ha-rule", name} }

// Replication is a job that is disabled.
func Replication(id string) Thing { return Thing{"replication", id} }

const ownWork = "the run ends what is in progress"

// Ends says that the task belongs to the procedure that holds things, so that the tasks after it are planned in full.
func Ends(t module.Target) { module.Note(t, ownWork) }

// Back reports whether a procedure of another run holds one of the things. It then reports that a change is left out.
func Back(ctx context.Context, t module.Target, change string, things ...Thing) (bool, error) {
	by, err := By(ctx, t, things...)
	if by != "" {
		t.Output().Found(finding.Finding{Subject: change, State: finding.Pending, Text: change + " is skipped: " + by})
	}
	return by != "", err
}

// By says which procedure holds one of the things, and how it is ended; "" if none does.
func By(ctx context.Context, t module.Target, things ...Thing) (string, error) {
	if t.Cluster() == nil || module.Noted(t, ownWork) {
		return "", nil
	}
	if opens(t, things) {
		return byRecovery, nil
	}
	all, err := module.Remember(t, "held "+t.Cluster().Name, module.AcrossSettings, func() (map[Thing]string, error) {
		return read(ctx, t)
	})
	for _, thing := range things {
		if by := all[thing]; by != "" {
			return by, nil
		}
	}
	return "", err
}

// probe prints each record after a zero byte and its path.
var probe = transport.Command{Timeout: 20 * time.Second, Argv: []string{power.File, drainrecord.File}, Script: `# read what is in progress
for f in "$1" "$2" /etc/pve/priv/pxrun-replace-*.json ` + RecoveryFile + `; do
	if [ -e "$f" ]; then printf '\000%s\n' "$f"; cat "$f" || exit; fi
done`}

// read asks the nodes that can be reached. The others have the records of a stop and of a replacement too.
func read(ctx context.Context, t module.Target) (map[Thing]string, error) {
	nodes := t.Cluster().Nodes
	texts, err := iter.Mapper[string, string]{MaxGoroutines: 64}.MapErr(nodes, func(node *string) (string, error) {
		conn, err := t.Conn(ctx, *node)
		if err != nil {
			return "", nil //nolint:nilerr // a task that needs this node says so itself
		}
		r, err := conn.Run(ctx, probe)
		if err := cmp.Or(err, r.Err(probe)); err != nil {
			return "", fmt.Errorf("%s: cannot read which procedures are in progress: %w", *node, err)
		}
		return string(r.Stdout), nil
	})
	all, stop := holders{}, power.Record{}
	for i, text := range texts {
		for _, file := range strings.Split(text, "\x00")[1:] {
			name, content, _ := strings.Cut(file, "\n")
			if name == power.File {
				stop.Add(content)
			} else if damaged := all.add(nodes[i], name, content, t.Run()); damaged != nil {
				err = errors.Join(err, fmt.Errorf("%s: %s is damaged: %w", nodes[i], name, damaged))
			}
		}
	}
	by := "the cluster has been stopped since " + stop.Since() + " (start it with pxrun apply cluster_start)"
	for e, done := range stop {
		if !done {
			all[Thing{e.Kind, e.Name}] = by
		}
	}
	return all, err
}

type holders map[Thing]string

// add reads the ledger of a drained node, or the record of a replacement or a recovery.
func (h holders) add(node, file, content, run string) error {
	if file == RecoveryFile {
		return h.addRecovery(content)
	}
	if file == drainrecord.File {
		return h.addDrain(node, content, run)
	}
	var r struct {
		Admitted bool
		Finished string            `json:"finished_by"`
		Entries  map[string]string `json:"ha_entries"`
		Jobs     []string          `json:"replication_jobs"`
	}
	if err := json.Unmarshal([]byte(content), &r); err != nil {
		return err
	}
	if r.Finished != "" {
		return nil
	}
	by := "the replacement of " + strings.TrimSuffix(strings.TrimPrefix(path.Base(file), "pxrun-replace-"), ".json") + " is not finished"
	for entry := range r.Entries {
		h[HANodes(path.Base(entry))] = by
	}
	// The site that a replacement applies to the new machine may enable the jobs. The HA entries are left to the replacement, which
	// syncs the replicas before it lets HA send guests there.
	if r.Admitted {
		return nil
	}
	for _, id := range r.Jobs {
		h[Replication(id)] = by
	}
	return nil
}

func (h holders) addDrain(node, content, run string) error {
	r, err := drainrecord.Parse([]byte(content))
	if err != nil {
		return err
	}
	if run != "" && (r.Run == run || slices.Contains(r.Runs, run)) {
		return nil
	}
	by := fmt.Sprintf("run %s has taken %s out of service (pxrun status shows how to continue)", r.Run, node)
	h[Node(node)] = by
	for sid := range r.Ignored {
		h[HAState(sid)] = by
	}
	for _, rule := range r.DisabledRules {
		h[HARule(rule)] = by
	}
	for _, sid := range r.OnbootOff {
		h[Onboot(sid)] = by
	}
	for _, host := range r.Noouts() {
		h[Flag("noout", host)] = by
	}
	return nil
}
