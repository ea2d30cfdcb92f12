package network

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/interfaces"
	"github.com/pxrun/pxrun/internal/pve/reach"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/guarded"
)

func (w *rewiring) apply(ctx context.Context, t module.Target) error {
	before, err := guarded.Baseline(ctx, t, w.host)
	if err != nil {
		return module.Untouched(err)
	}
	gateways, err := w.provable(ctx, t)
	if err != nil {
		return module.Untouched(err)
	}
	large := w.largePackets(ctx, t)
	var joined []string
	change := guarded.Change{
		Name: "network", Nodes: []string{w.host}, Within: w.args.Within,
		Snapshot: w.snapshot(),
		Activate: "ifreload -a" + tagBridges(w.New) + "\nsh snapshot announce",
		Restore:  "rc=0\nsh snapshot restore || rc=$?" + tagBridges(w.Old),
		Files:    []guarded.File{{Path: interfaces.Path, Old: []byte(w.file.String()), New: []byte(w.merged.String())}},
		Prove: func(ctx context.Context, fresh map[string]transport.Conn) error {
			conn := fresh[w.host]
			// Large packets come first: where they are dropped, corosync and Ceph may hang, and would hide the cause.
			if err := large.prove(ctx, conn); err != nil {
				return err
			}
			return errors.Join(before.Prove(ctx, fresh), inEffect(ctx, conn, w.Change, w.declaredNames()), w.answer(ctx, conn, gateways))
		},
		Reverted: func(ctx context.Context, fresh map[string]transport.Conn) error {
			now, err := readLinks(ctx, fresh[w.host])
			if err != nil {
				return err
			}
			joined = w.Joined(now)
			// The snapshot lacks the settings of bonds, and the VLANs of bridges' ports.
			back := interfaces.Change{Old: w.Old, New: w.Old, Links: w.Links}
			return errors.Join(before.Reverted(ctx, fresh), unmet(back.Unproved(nil, now)))
		},
	}
	if w.newHosts != w.hosts {
		change.Files = append(change.Files, guarded.File{Path: hostsPath, Old: []byte(w.hosts), New: []byte(w.newHosts)})
	}
	if w.restartsPmxcfs() {
		change.Activate += "\nsystemctl restart pve-cluster"
		change.Restore += "\nsystemctl restart pve-cluster"
	}
	change.Restore += "\nexit $rc"
	if w.moves {
		change.Address = map[string]string{w.host: t.Host().Address}
	}
	if err := guarded.Run(ctx, t, change); err != nil {
		for _, id := range joined {
			t.Warn(w.host, "guest "+id+" started during the failed change, and may still use the MTU or the VLAN uplink of that change: "+
				"stop and start the guest")
		}
		return err
	}
	for _, text := range large.unproved {
		t.Warn(w.host, text)
	}
	return nil
}

// tagBridges are the lines that complete a reload. The proof names what they have not achieved.
func tagBridges(c interfaces.Config) (lines string) {
	for _, command := range c.TagBridges() {
		lines += "\n" + command + " || true"
	}
	return lines
}

//go:embed kernel.sh
var kernelScript string

// snapshot is the script with which the guard notes the kernel's state, and brings it back.
func (w *rewiring) snapshot() string {
	return fmt.Sprintf("names=%s\nneighbours=%s\n\n%s", shellescape.Quote(strings.Join(w.Names(), " ")),
		shellescape.Quote(reach.Neighbours), kernelScript)
}

// inEffect checks that the kernel has what the file says: ifreload can succeed without that.
func inEffect(ctx context.Context, conn transport.Conn, c interfaces.Change, declared []string) error {
	now, err := readLinks(ctx, conn)
	if err != nil {
		return err
	}
	routes, err := conn.Run(ctx, transport.Command{Script: "ip route show default; ip -6 route show default", Timeout: 10 * time.Second})
	if err != nil {
		return err
	}
	texts := c.Unproved(declared, now)
	for _, name := range declared {
		i, _ := c.New.Get(name)
		for _, gateway := range i.Gateways {
			if i.Options["vrf"] == "" && !slices.Contains(strings.Fields(routes.Out()), gateway.String()) {
				texts = append(texts, fmt.Sprintf("there is no default route through %s", gateway))
			}
		}
	}
	return unmet(texts)
}

func unmet(texts []string) error {
	if len(texts) == 0 {
		return nil
	}
	return errors.New(strings.Join(texts, "; "))
}

func readLinks(ctx context.Context, conn transport.Conn) (interfaces.Links, error) {
	r, err := conn.Run(ctx, linksCommand)
	if err := cmp.Or(err, r.Err(linksCommand)); err != nil {
		return nil, err
	}
	return interfaces.ParseLinks(r.Stdout)
}
