package firewall

import (
	"context"
	"crypto/sha256"
	"fmt"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/lazy"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

var nicLine = lazy.Compile(`(?m)^(net\d+):\s*(.*)$`)

// unfiltered lists the NICs in a guest's configuration that do not have the firewall enabled.
func unfiltered(text string) (nics []string) {
	current, _, _ := strings.Cut(text, "\n[") // snapshots and pending values follow
	for _, m := range nicLine.FindAllStringSubmatch(current, -1) {
		if !config.Bool(config.ParseProperties(m[2], "model")["firewall"]) {
			nics = append(nics, m[1])
		}
	}
	return nics
}

// replaceFile replaces the file $1 with standard input in one step, if its checksum is still $2 and that of the input is
// $3. No input removes it.
const replaceFile = `set -e
mkdir -p "${1%/*}"
trap 'rm -f "$1.tmp.$$"' EXIT
cat >"$1.tmp.$$"
if [ "$(cat "$1" 2>/dev/null | sha256sum)" != "$2  -" ]; then echo "somebody else has changed the file: plan again" >&2; exit 1; fi
if [ "$(sha256sum <"$1.tmp.$$")" != "$3  -" ]; then echo "the new content is incomplete" >&2; exit 1; fi
if [ -s "$1.tmp.$$" ]; then mv "$1.tmp.$$" "$1"; else rm -f "$1"; fi`

// writeGuest needs no trial: a guest's rules cannot lock pxrun out of the nodes.
func (w *world) writeGuest(ctx context.Context, t module.Target, text string) error {
	sum := func(text string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(text))) }
	_, err := members.Run(ctx, t, w.actor, "write "+w.at.path(), transport.Command{
		Script: replaceFile, Argv: []string{w.at.path(), sum(w.texts[w.at.path()]), sum(text)}, Stdin: []byte(text),
	})
	return err
}
