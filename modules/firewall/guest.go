package firewall

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/config"
	fw "github.com/pxrun/pxrun/internal/pve/firewall"
	"github.com/pxrun/pxrun/internal/pve/infra"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

var nicLine = lazy.Compile(`(?m)^(net\d+):\s*(.*)$`)

// unfiltered lists the NICs in a guest's configuration that do not have the firewall enabled.
func unfiltered(text string) (nics []string, all bool) {
	current, _, _ := strings.Cut(text, "\n[") // snapshots and pending values follow
	lines := nicLine.FindAllStringSubmatch(current, -1)
	for _, m := range lines {
		if !config.Bool(config.ParseProperties(m[2], "model")["firewall"]) {
			nics = append(nics, m[1])
		}
	}
	return nics, len(nics) == len(lines)
}

// warnOfServers names the filtered guests that provide a storage or another service. The cluster's file counts too, because
// it switches their rules on, and has their groups, aliases and IP sets.
func (w *world) warnOfServers(ctx context.Context, t module.Target, after texts) {
	if w.at.scope == fw.Node || !after.file(clusterPlace).Enabled() || t.Performing() {
		return
	}
	servers, _ := module.Remember(t, "servers", module.UntilWrite, func() (infra.Servers, error) { // a failure costs only the warning
		return moves.ReadServers(ctx, t, w.actor, lists.Filter(w.view.Nodes, w.view.Online))
	})
	for _, g := range servers.Guests() {
		if after.file(place{fw.Guest, fmt.Sprint(g.ID)}).Enabled() {
			t.Warn(g.Node, fmt.Sprintf("%s provides %s: check that the guest's firewall accepts the nodes", g, servers.Provides(g.ID)))
		}
	}
}

// replaceFile replaces the file $1 with standard input in one step, if its checksum is still $2 and that of the input is
// $3. No input removes it.
const replaceFile = `set -e
[ -d "${1%/*}" ] || { mountpoint -q /etc/pve && mkdir "${1%/*}"; } || { echo "/etc/pve cannot be written" >&2; exit 1; }
trap 'rm -f "$1.tmp.$$"' EXIT
cat >"$1.tmp.$$"
if [ "$(cat "$1" 2>/dev/null | sha256sum)" != "$2  -" ]; then echo "somebody else has changed the file: plan again" >&2; exit 1; fi
if [ "$(sha256sum <"$1.tmp.$$")" != "$3  -" ]; then echo "the new content is incomplete" >&2; exit 1; fi
if [ -s "$1.tmp.$$" ]; then mv "$1.tmp.$$" "$1"; else rm -f "$1"; fi`

// writeGuest needs no trial: a guest's rules cannot lock pxrun out of the nodes. Rules that the node cannot load are
// taken back, since they would block all its later changes.
func (w *world) writeGuest(ctx context.Context, t module.Target, want fw.File) error {
	old := w.texts[w.at.path()]
	text := want.Rewrite(old)
	if err := w.replace(ctx, t, old, text); err != nil {
		return err
	}
	failure := w.loadGuest(ctx, t, text)
	if _, refused := errors.AsType[notLoaded](failure); !refused {
		return failure
	}
	if w.mends() {
		return fmt.Errorf("the new file was kept, because the old file could not be loaded either: %w", failure)
	}
	ctx = context.WithoutCancel(ctx)
	err := w.replace(ctx, t, text, old)
	if err == nil && len(w.failing()) == 0 {
		err = w.loadGuest(ctx, t, old)
	}
	if err != nil {
		return fmt.Errorf("%w\nThe revert could not be verified: %w", failure, err)
	}
	return module.Untouched(&module.RevertedError{Cause: fmt.Errorf("the change was reverted: %w", failure)})
}

func (w *world) replace(ctx context.Context, t module.Target, old, text string) error {
	sum := func(text string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(text))) }
	_, err := members.Run(ctx, t, w.actor, "write "+w.at.path(), transport.Command{
		Script: replaceFile, Argv: []string{w.at.path(), sum(old), sum(text)}, Stdin: []byte(text),
	})
	return err
}

// notLoaded is a node's answer that it cannot load its rules.
type notLoaded struct{ error }

// loadGuest returns when the guest's node has loaded the files. While the cluster's firewall is off, no node does.
func (w *world) loadGuest(ctx context.Context, t module.Target, text string) error {
	script := fmt.Sprintf("%sload_guest %d %t", daemonScript, w.Guest, fw.Parse(fw.Guest, text).Enabled())
	for _, node := range w.affected() {
		r, err := members.Try(ctx, t, node, transport.Command{Script: script, Mutates: true, Timeout: 2 * time.Minute})
		if err != nil {
			return fmt.Errorf("%s: the file was written, but pxrun cannot verify that its rules are loaded: %w", node, err)
		}
		if r.Exit != 0 {
			return notLoaded{fmt.Errorf("%s: %s", node, strings.TrimSpace(string(r.Stdout)+string(r.Stderr)))}
		}
	}
	return nil
}
