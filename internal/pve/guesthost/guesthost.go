// Package guesthost connects to hosts that are guests: it asks the guest's node for its address and its SSH host key.
package guesthost

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/guestname"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"golang.org/x/crypto/ssh"
)

// askWithin bounds a command inside of a guest.
const askWithin = 10 * time.Second

// stoppedError says that a guest does not run.
type stoppedError struct{}

func (stoppedError) Error() string { return "the guest is not running" }

// Stopped is how the engine knows this error.
func (stoppedError) Stopped() {}

// Network is what Dial connects with.
type Network struct {
	Site *inventory.Site
	// Node returns the shared connection to a node. Login makes a new one to a host that has an address.
	Node  func(ctx context.Context, name string) (transport.Conn, error)
	Login func(ctx context.Context, h inventory.Host) (transport.Conn, error)
}

// Dial connects to a host that is a guest. One that does not run is not dialled. An error that waiting will not mend
// wraps a module.FatalError.
func (n Network) Dial(ctx context.Context, h inventory.Host) (transport.Conn, error) {
	d, node, err := n.locate(ctx, h)
	var address netip.Addr
	var unproven string
	if err == nil {
		address, unproven, err = addressOf(ctx, node, d)
	}
	if err == nil {
		err = n.foreign(address)
	}
	if err != nil {
		return nil, &transport.UnreachableError{
			Host: h.Name, Phase: fmt.Sprintf("find guest %d", h.Guest.ID), Cause: err,
			Hint: missingGuestHint(d, err),
		}
	}
	h.Address = address.String()
	key, unread := hostKey(ctx, node, d)
	h.SSH.HostKey = key
	conn, err := n.Login(ctx, h)
	if failed, ok := errors.AsType[*transport.UnreachableError](err); ok && failed.Phase == "host key" && unread != nil {
		explained := *failed
		explained.Cause = fmt.Errorf("%w, and the host key cannot be read through %s: %w", failed.Cause, d.Node, unread)
		if errors.Is(unread, errNoAgent) {
			explained.Cause = module.Fatal(fmt.Errorf(`%w: enable the agent, or set host_keys = "accept_new"`, explained.Cause))
		}
		return nil, &explained
	}
	if err != nil || unproven == "" {
		return conn, err
	}
	if err := owns(ctx, conn, unproven); err != nil {
		_ = conn.Close() // nothing was done with it
		return nil, &transport.UnreachableError{
			Host: h.Name, Phase: fmt.Sprintf("find guest %d", h.Guest.ID), Cause: fmt.Errorf("the guest reports the address %s: %w", address, err),
			Hint: "check whether another host uses this address, or give the guest a static address",
		}
	}
	return conn, nil
}

// locate reads a running guest from its own node, after the first node that answers has said which that is.
func (n Network) locate(ctx context.Context, h inventory.Host) (d guest.Detail, conn transport.Conn, err error) {
	read := func(node string) {
		if conn, err = n.Node(ctx, node); err == nil {
			d, err = guest.ReadDetail(ctx, node, conn, h.Guest.ID)
		}
	}
	cluster, ok := n.Site.Cluster(h.Guest.Cluster)
	if !ok {
		return d, nil, module.Fatal(fmt.Errorf("the site has no cluster %q", h.Guest.Cluster))
	}
	for _, node := range cluster.Nodes {
		if read(node); err == nil && d.Node != node {
			read(d.Node)
			break
		}
		if err == nil || errors.Is(err, guest.ErrNoGuest) {
			break
		}
	}
	if err != nil {
		return d, nil, err
	}
	label, _, _ := strings.Cut(d.Name, ".")
	names := append(guestname.Candidates(d.Name, h.Guest.ID, h.Guest.Cluster), label)
	switch {
	case !slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(name, h.Name) }):
		err = module.Fatal(fmt.Errorf("the guest is named %q, not %q", d.Name, h.Name))
	case !d.Running():
		err = stoppedError{}
	}
	return d, conn, err
}

// foreign refuses the address of another host. A guest can report any address, and must not lead its tasks to a node.
func (n Network) foreign(address netip.Addr) error {
	for _, h := range n.Site.Hosts {
		own, _ := netip.ParseAddr(h.Address) // a name matches nothing
		if own == address || h.Node != nil && slices.ContainsFunc(h.Node.Links, func(l inventory.Link) bool { return l.Address == address }) {
			return module.Fatal(fmt.Errorf("the guest's address %s belongs to %s", address, h.Name))
		}
	}
	return nil
}

// inside returns the output of a command in the guest.
func inside(ctx context.Context, node transport.Conn, d guest.Detail, argv ...string) (string, error) {
	if d.Kind == guest.VM && !hasAgent(d) {
		return "", errNoAgent
	}
	c := transport.Command{Argv: argv, Timeout: askWithin}
	r, err := guest.Exec(ctx, node, d, c)
	if err != nil {
		return "", err
	}
	return r.Out(), r.Err(c)
}

func hostKey(ctx context.Context, node transport.Conn, d guest.Detail) (string, error) {
	line, err := inside(ctx, node, d, "cat", "/etc/ssh/ssh_host_ed25519_key.pub")
	if err != nil {
		return "", err
	}
	key, _, _, _, err := ssh.ParseAuthorizedKey([]byte(line))
	if err != nil {
		return "", err
	}
	return strings.TrimSpace(string(ssh.MarshalAuthorizedKey(key))), nil
}

// missingGuestHint says what to do about a guest whose address was not found.
func missingGuestHint(d guest.Detail, cause error) string {
	if errors.Is(cause, errNoAgent) {
		return fmt.Sprintf("if qemu-guest-agent is installed in the VM, enable it and restart the VM, on %s: qm set %d --agent 1 && qm reboot %[2]d", d.Node, d.ID)
	}
	return "check the ID in the group's \"guests\" argument. The guest must be running, or an earlier task must create or start it"
}
