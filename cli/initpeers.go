package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/remote/sshx"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
)

// peerKeys takes unknown host keys from a trusted node. Since Proxmox VE 8.2, each node publishes its key in /etc/pve.
type peerKeys struct {
	net     *network
	trusted transport.Conn
	// agreed asks the user, once for all nodes.
	agreed func() bool
}

// openNode connects to another node. It saves the published key only if the node has proved that it holds that key,
// and never replaces a known key.
func (k peerKeys) openNode(ctx context.Context, h inventory.Host) (transport.Conn, error) {
	conn, refused := k.net.Open(ctx, h)
	if key, ok := errors.AsType[*sshx.HostKeyError](refused); !ok || key.Problem != "unknown" {
		return conn, refused
	}
	read := transport.Command{Argv: []string{"cat", "/etc/pve/nodes/" + h.Name + "/ssh_known_hosts"}, Timeout: time.Minute}
	published, err := k.trusted.Run(ctx, read)
	pinned := h
	_, pinned.SSH.HostKey, _ = strings.Cut(strings.TrimSpace(string(published.Stdout)), " ")
	if err != nil || pinned.SSH.HostKey == "" {
		return nil, refused
	}
	shown, err := k.net.dialer.HostKey(ctx, pinned)
	if err != nil || !shown.Trusted || !k.agreed() {
		return nil, refused
	}
	byAddress := h
	byAddress.Name = h.Address // a key that is saved under the node's name may belong to another cluster, and must stay
	if err := k.net.dialer.TrustHostKey(ctx, byAddress, shown); err != nil {
		return nil, err
	}
	return k.net.Open(ctx, h)
}

func (a *app) confirmPeerKeys(ctx context.Context, trusted string) bool {
	if !a.InTerminal || a.global.json {
		return false
	}
	yes, _ := a.confirm(ctx, "The host keys of other nodes are not known. Trust and save the keys that "+report.Clean(trusted)+" has for them?")
	return yes
}

// refuseUnreadNodes keeps init from writing a site without a node's settings, because init never overwrites its files.
func refuseUnreadNodes(nodes []pve.NodeState) error {
	var causes []string
	for _, n := range nodes {
		if n.Err != nil {
			causes = append(causes, transport.Explain(n.Err))
		}
	}
	if causes == nil {
		return nil
	}
	return controller.Fail(exitUnreachable, fmt.Errorf("not every node could be read, so nothing was written\n%s\n"+
		"Fix the cause, and repeat the command. To write a site without the settings of these nodes: pxrun import root@NODE -o site.hcl",
		strings.Join(causes, "\n")))
}
