package ceph

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/unread"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// monitorsOf gives the monitors of a node that may be off, by id, with their addresses where the monitors' map has them. A monitor
// need not have its node's name.
func (w *world) monitorsOf(ctx context.Context, t module.Target, node string) (map[string]netip.Addr, error) {
	type mon struct {
		Name string `json:"name"`
		Host string `json:"hostname"`
	}
	var dump ceph.MonMap
	var metadata []mon
	if err := askMonitors(ctx, t, w.From, "dump", &dump); err != nil {
		return nil, err
	}
	if err := askMonitors(ctx, t, w.From, "metadata", &metadata); err != nil {
		return nil, err
	}
	mons := map[string]netip.Addr{}
	for _, id := range w.Conf.DaemonsOn("mon", node) {
		mons[id] = netip.Addr{}
	}
	for _, m := range dump.Mons {
		_, named := mons[m.Name]
		ranThere := slices.ContainsFunc(metadata, func(d mon) bool { return d.Name == m.Name && strings.HasPrefix(d.Host+".", node+".") })
		if named || ranThere && m.Name != ceph.VacantTiebreaker || m.Name == node {
			mons[m.Name] = m.Addr.AddrPort().Addr() // without it, ceph.conf has the address
		}
	}
	for _, other := range w.local { // the node itself is not read
		maps.DeleteFunc(mons, func(id string, _ netip.Addr) bool { d, ok := other.Daemon("mon", id); return ok && d.Unit.Running() })
	}
	return mons, nil
}

func askMonitors(ctx context.Context, t module.Target, host, what string, into any) error {
	text, err := answer(ctx, t, host, ceph.Ask("", "mon "+what))
	if err == nil {
		err = json.Unmarshal([]byte(unread.FiniteJSON(text)), into)
	}
	if err != nil {
		return fmt.Errorf("%s: ceph mon %s: %s", host, what, said(err))
	}
	return nil
}

// confScript replaces ceph.conf, unless it has changed since it had the checksum $1.
const confScript = `# replace ceph.conf
f=/etc/pve/ceph.conf
[ "$(sha256sum <$f)" = "$1  -" ] || { echo "$f has changed meanwhile" >&2; exit 1; }
cat >$f.pxrun && mv $f.pxrun $f`

func replaceConf(ctx context.Context, t module.Target, host string, before []byte, after string) error {
	_, err := members.Exec(ctx, t, host, transport.Command{
		Script: confScript, Argv: []string{fmt.Sprintf("%x", sha256.Sum256(before))},
		Stdin: []byte(after), Mutates: true, Timeout: quickTimeout,
	})
	return err
}

// dropDaemons ends with what a plan can see, so that a cut leaves nothing behind.
func (w *world) dropDaemons(ctx context.Context, t module.Target, node string, mons map[string]netip.Addr) error {
	actor := w.From
	r, err := members.Exec(ctx, t, actor, pve.CephFile.Command(quickTimeout))
	if err != nil {
		return fmt.Errorf("%s: cannot read ceph.conf: %s", actor, said(err))
	}
	keys := []string{"mgr." + node}
	for _, id := range ceph.ParseConf(r.Stdout).DaemonsOn("mds", node) {
		keys = append(keys, "mds."+id)
	}
	for _, key := range keys {
		if err := tell(ctx, t, actor, "auth", "rm", key); err != nil && !strings.Contains(err.Error(), "ENOENT") {
			return err
		}
	}
	after := ceph.ConfWithout(string(r.Stdout), node, mons, "mgr", "mds")
	if err := replaceConf(ctx, t, actor, r.Stdout, after); err != nil {
		return fmt.Errorf("%s: cannot remove %s from ceph.conf: %s", actor, node, said(err))
	}
	for _, id := range slices.Sorted(maps.Keys(mons)) {
		if err := w.unmapMonitor(ctx, t, id, mons[id]); err != nil {
			return err
		}
	}
	return await(ctx, t, "the other monitors have a quorum", actor, daemonTimeout, func(*ceph.Cluster) string { return "" })
}
