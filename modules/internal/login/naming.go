package login

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
)

const hostnameFile, hostsFile = "/etc/hostname", "/etc/hosts"

// byEditedNames returns the logins that are lost if the last of some edits leaves a node's name without an address.
func (g *Guard) byEditedNames(ctx context.Context, f *facts, edits []Edit) ([]loss, error) {
	var losses [2][]loss
	for i, edits := range [][]Edit{edits[:len(edits)-1], edits} {
		texts, err := g.texts(ctx, edits, hostnameFile, hostsFile)
		if err != nil {
			return nil, fmt.Errorf("cannot read %s: %w", hostsFile, err)
		}
		name, _, _ := strings.Cut(cmp.Or(strings.TrimSpace(texts[hostnameFile]), f.node), ".")
		if !resolves(texts[hostsFile], name) {
			losses[i] = f.lose(fmt.Sprintf("%s would give %s no address outside the loopback network. "+
				"pve-cluster, which provides root's SSH keys, does not start without such an address", hostsFile, name))
		}
	}
	return lists.Without(losses[1], losses[0]...), nil
}

// resolves reports whether the text of /etc/hosts gives a name an address that is not a loopback one.
func resolves(hosts, name string) bool {
	for line := range strings.Lines(strings.ToLower(hosts)) {
		line, _, _ = strings.Cut(line, "#")
		if words := strings.Fields(line); slices.Contains(words, strings.ToLower(name)) {
			if address, err := netip.ParseAddr(words[0]); err == nil && !address.IsLoopback() {
				return true
			}
		}
	}
	return false
}
