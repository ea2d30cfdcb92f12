package cluster

import (
	"context"
	"crypto/sha256"
	_ "embed"
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/shellfile"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// confTimeout bounds replacing corosync.conf: a lock that a killed holder left is free after two minutes.
const confTimeout = 4 * time.Minute

// confBackups is where the configuration is kept that is replaced.
const confBackups = "/var/backups/pxrun"

// confScript replaces the cluster's corosync.conf by standard input, as a whole, under the lock that Proxmox's own tools
// take. $1 is the digest of the file that it must still be, $2 that of the new one, $3 where the old one is kept, $4 where a
// copy of the new one is kept while it is on its way: what a run that was cut off has left behind is known by it.
var confScript = shellfile.Fill(confFile, "newFile", strings.TrimSuffix(newFile, "\n")) + "\n"

//go:embed link_conf.sh
var confFile string

// applyLink makes one link different. Everything is looked at again first; what is not as it should be stops it with the
// old file in place.
func applyLink(ctx context.Context, t module.Target, args corosyncLinkArgs, w linkWork) error {
	v, err := readLinks(ctx, t, args)
	if err != nil {
		return err
	}
	if v.conf == nil {
		return fmt.Errorf("no node is a member of cluster %q any more (check: pvecm status)", v.cluster)
	}
	if !v.still(w) {
		return v.settle(ctx, t, v.conf, "")
	}
	if len(v.refusals) == 0 {
		v.gate(w)
	}
	v.fits(w)
	if len(v.refusals) == 0 {
		if err := v.measure(ctx, t, []linkWork{w}); err != nil {
			return err
		}
	}
	if len(v.refusals) > 0 {
		return v.refusals
	}
	if w.kind == linkAdd {
		if w.edit.Former, err = v.beforeInterruptedMove(ctx, t, w.edit.Link); err != nil {
			return err
		}
	}
	edits, err := v.edits(w)
	if err != nil {
		return err
	}
	sum := v.members[0].ConfSum
	for i, next := range edits {
		backup := fmt.Sprintf("%s/corosync.conf.%d", confBackups, next.Version-1)
		if i == 0 && w.kind == linkChange {
			backup = moveBackup(next.Version, w.edit.Link)
		}
		if err := v.activate(ctx, t, sum, backup, next); err != nil {
			if i > 0 {
				return fmt.Errorf("link %d was removed and has not been added again; fix the cause and apply again: %w", w.edit.Link, err)
			}
			return err
		}
		sum = confSum(next.Text())
	}
	return nil
}

// moveBackup keeps the configuration before the version that lacks a link only to give it other addresses. corosync
// rejects the settings of a link without addresses, so they cannot stay in corosync.conf meanwhile.
func moveBackup(version, link int) string {
	return fmt.Sprintf("%s/corosync.conf.%d.link%d", confBackups, version-1, link)
}

// beforeInterruptedMove returns the configuration from which an interrupted run has removed a link; nil if there is none.
func (v *linkView) beforeInterruptedMove(ctx context.Context, t module.Target, link int) (*pve.CorosyncConf, error) {
	read := transport.Command{Script: `[ ! -e "$1" ] || cat "$1"`, Argv: []string{moveBackup(v.conf.Version, link)}}
	r, err := members.Exec(ctx, t, v.members[0].Host, read)
	if err != nil || len(r.Stdout) == 0 {
		return nil, err
	}
	return pve.ParseCorosyncConf(r.Stdout)
}

func confSum(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:])
}

// activate replaces the configuration that has the digest oldSum, and waits until all nodes run the next one.
func (v *linkView) activate(ctx context.Context, t module.Target, oldSum, backup string, next *pve.CorosyncConf) error {
	host := v.members[0].Host
	if err := replaceConf(ctx, t, host, oldSum, next.Text(), backup, next.Version); err != nil {
		return err
	}
	return v.settle(ctx, t, next, fmt.Sprintf("the old file is %s on %s; to revert: copy it to /etc/pve/corosync.conf.new, "+
		"set config_version to %d in the copy, and rename the copy to /etc/pve/corosync.conf", backup, host, next.Version+1))
}

// still reports whether the work has not been done in the meantime.
func (v *linkView) still(w linkWork) bool {
	for _, now := range v.work() {
		if now.kind == w.kind && now.edit.Link == w.edit.Link {
			return true
		}
	}
	return len(v.refusals) > 0
}

func replaceConf(ctx context.Context, t module.Target, host, oldSum, text, backup string, version int) error {
	job := module.Job{Name: "corosync-conf-" + strconv.Itoa(version), Timeout: confTimeout, Command: transport.Command{
		Script: confScript, Argv: []string{oldSum, confSum(text), backup, keptNew}, Stdin: []byte(text), Mutates: true,
	}}
	result, err := t.Detach(ctx, host, job)
	if err == nil && result.Exit != 0 {
		err = fmt.Errorf("exit %d: %s", result.Exit, strings.TrimSpace(string(result.Stderr)))
	}
	if err != nil {
		return fmt.Errorf("%s: cannot replace /etc/pve/corosync.conf: %w; the old configuration is unchanged", host, err)
	}
	return nil
}

// settle waits until every node runs the configuration and is connected by each of its links.
func (v *linkView) settle(ctx context.Context, t module.Target, conf *pve.CorosyncConf, wayBack string) error {
	err := t.WaitFor(ctx, module.Condition{
		Name: fmt.Sprintf("every node runs version %d of corosync's configuration and is connected on all links", conf.Version), Timeout: v.args.QuorumTimeout, Every: time.Second,
		Check: func(ctx context.Context) error {
			return unmet(settledLinks(pve.ReadCluster(ctx, hostsOf(v.members), pve.Options{}, t.Conn), conf))
		},
	})
	if err != nil && wayBack != "" {
		return fmt.Errorf("%w\n  %s", err, wayBack)
	}
	return err
}
