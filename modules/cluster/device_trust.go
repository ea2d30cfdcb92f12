package cluster

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/sshd"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// arbiterState is what the host of a QDevice says about itself.
type arbiterState struct {
	Host     string
	UID      string
	Package  bool // corosync-qnetd is installed
	Unit     pve.Unit
	RootBy   string // sshd's PermitRootLogin
	Keys     string // sshd's PubkeyAuthentication
	Ports    []int  // where sshd listens
	HostKeys []string
	MACs     string // one on each line
}

// arbiterProbe reads the host of a QDevice in one round trip.
var arbiterProbe = frame.Command(45*time.Second,
	frame.Read{Name: "uid", Seconds: 5, Command: `id -u`},
	frame.Read{Name: "package", Seconds: 10, Command: pve.PackagesRead("corosync-qnetd").Command},
	frame.Read{Name: "unit", Seconds: 10, Command: pve.ShowUnits + "corosync-qnetd"},
	frame.Read{Name: "sshd", Seconds: 10, Command: `sshd -T`},
	frame.Read{Name: "macs", Seconds: 5, Command: `sh -c 'cat /sys/class/net/*/address'`},
	frame.Read{Name: "hostkeys", Seconds: 5, Command: `sh -c 'cat /etc/ssh/ssh_host_*_key.pub'`},
)

const becomeRoot = `set ssh.user = "root", or add the block "become {}" to the ssh block`

// readArbiter reads the host of a QDevice, to which a node is to log in.
func readArbiter(ctx context.Context, t module.Target, host, node string) (arbiterState, error) {
	probe := arbiterProbe
	probe.Env = map[string]string{"PATH": sbinPath}
	r, err := members.Try(ctx, t, host, probe)
	if err != nil {
		return arbiterState{}, fmt.Errorf("%s: cannot inspect the QDevice host: %w", host, err)
	}
	a, err := parseArbiter(host, r)
	if err == nil && a.UID == "0" && a.loginRefusal() != nil {
		a = a.towards(ctx, t, node)
	}
	return a, err
}

// towards returns the state with the settings of a Match block that admits a node's root, if there is one. sshd shows such a block
// only for a given connection. The node's route is not known, so any of its addresses will do.
func (a arbiterState) towards(ctx context.Context, t module.Target, node string) arbiterState {
	listed, _ := members.Try(ctx, t, node, transport.Command{Argv: []string{"ip", "-j", "addr"}}) // Without addresses, the refusal stands.
	links, _ := pve.ParseInterfaces(listed.Stdout)
	for _, link := range links {
		for _, prefix := range link.Addrs {
			if !prefix.Addr().IsGlobalUnicast() {
				continue
			}
			login := sshd.Login{User: sshd.User{Name: "root"}, From: prefix.Addr()}
			r, err := members.Try(ctx, t, a.Host, transport.Command{Argv: []string{"sshd", "-T", "-C", login.Spec()}, Env: map[string]string{"PATH": sbinPath}})
			if matched := a.with(sshd.ParseSettings(r.Out())); err == nil && r.Exit == 0 && matched.loginRefusal() == nil {
				return matched
			}
		}
	}
	return a
}

func (a arbiterState) with(settings sshd.Settings) arbiterState {
	a.RootBy, a.Keys = cmp.Or(settings["permitrootlogin"]...), cmp.Or(settings["pubkeyauthentication"]...)
	return a
}

// sbinPath is root's PATH: that of other accounts may lack the folders of sshd.
const sbinPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

func parseArbiter(host string, result transport.Result) (arbiterState, error) {
	frames, err := frame.Split(result, arbiterProbe)
	if err != nil {
		return arbiterState{}, fmt.Errorf("%s: cannot inspect the QDevice host: %w", host, err)
	}
	a := arbiterState{
		Host: host, UID: strings.TrimSpace(string(frames.Get("uid").Text)),
		Package:  pve.ParsePackages(frames.Get("package").Text)["corosync-qnetd"] != "",
		Unit:     pve.ParseUnits(frames.Get("unit").Text)["corosync-qnetd"],
		MACs:     string(frames.Get("macs").Text),
		HostKeys: pve.KeyLines(frames.Get("hostkeys").Text),
	}
	if frames.Get("hostkeys").RC != 0 {
		a.HostKeys = nil
	}
	// If sshd -T has failed, the settings stay unknown, and the login tells.
	settings := sshd.ParseSettings(string(frames.Text("sshd")))
	for _, value := range settings["port"] {
		if port, err := strconv.Atoi(value); err == nil {
			a.Ports = append(a.Ports, port)
		}
	}
	return a.with(settings), nil
}

// loginRefusal says why a node's root will not get in to the arbiter, whatever keys there are; nil if it may.
func (a arbiterState) loginRefusal() *module.Refusal {
	r := &module.Refusal{
		Host: a.Host, Gate: "set up the QDevice", Want: "key-based root SSH login from a node, which pvecm qdevice setup requires",
		Look: "sshd -T | grep -E 'permitrootlogin|pubkeyauthentication'",
	}
	switch {
	case a.UID != "0":
		r.Saw, r.Want, r.Look = "commands run with user id "+a.UID, "root, to install corosync-qnetd and to authorize a node's key", "id"
		r.Fix = becomeRoot
	case a.RootBy == "no" || a.RootBy == "forced-commands-only":
		r.Saw = "sshd is configured with PermitRootLogin " + a.RootBy
		r.Fix = `set PermitRootLogin prohibit-password in a file in /etc/ssh/sshd_config.d, then run systemctl reload ssh. ` +
			`To allow only the nodes, put the setting in a Match Address block with their addresses`
	case a.Keys == "no":
		r.Saw, r.Fix = "sshd is configured with PubkeyAuthentication no", "set PubkeyAuthentication yes, then run systemctl reload ssh"
	default:
		return nil
	}
	return r
}

// loginTo is a login as root without any question, as pvecm qdevice setup makes it.
func loginTo(address string) transport.Command {
	return transport.Command{
		Argv:    []string{"ssh", "-o", "BatchMode=yes", "-o", "StrictHostKeyChecking=yes", "-o", "ConnectTimeout=10", "root@" + address, "true"},
		Timeout: 30 * time.Second,
	}
}

// admitScript adds the key on standard input to root's authorized_keys of a host without pmxcfs, unless its blob, $1, is
// there.
const admitScript = `# let a node's root in
set -e
umask 077
mkdir -p /root/.ssh
f=/root/.ssh/authorized_keys
new=$(cat)
if [ -e "$f" ] && grep -qF -- "$1" "$f"; then exit 0; fi
if [ -s "$f" ] && [ -n "$(tail -c 1 "$f")" ]; then echo >>"$f"; fi
printf '%s\n' "$new" >>"$f"
sync "$f" /root/.ssh
`

// trustArbiter lets a node's root log in to the arbiter: the node's key goes to the arbiter and the arbiter's host keys
// to the node, both over the connections that pxrun trusts.
func trustArbiter(ctx context.Context, t module.Target, node, arbiter, address string) error {
	a, err := readArbiter(ctx, t, arbiter, node)
	if err != nil {
		return err
	}
	if r := a.loginRefusal(); r != nil {
		return r
	}
	if len(a.HostKeys) == 0 {
		return fmt.Errorf("%s: cannot read the SSH host keys (check: ls /etc/ssh/ssh_host_*_key.pub)", arbiter)
	}
	own, err := act(ctx, t, node, transport.Command{Script: ownKeyScript, Mutates: true})
	if err != nil {
		return fmt.Errorf("%s: cannot create root's SSH key: %w", node, err)
	}
	keys := pve.KeyLines([]byte(own))
	if len(keys) != 1 || keyBlob(keys[0]) == "" {
		return fmt.Errorf("%s: /root/.ssh/id_rsa.pub contains no key (check: cat /root/.ssh/id_rsa.pub)", node)
	}
	if _, err := act(ctx, t, arbiter, transport.Command{Script: admitScript, Argv: []string{keyBlob(keys[0])}, Stdin: []byte(keys[0] + "\n"), Mutates: true}); err != nil {
		return fmt.Errorf("%s: cannot add the key of %s to root's authorized_keys: %w", arbiter, node, err)
	}
	return trust(ctx, t, node, arbiter, address, a.HostKeys)
}

// amongScript logs in from a node to every member as pvecm does, itself included. Its input has a line "NAME ADDRESS" for
// each, its output one line "NAME ok" or "NAME why not".
const amongScript = `# log in to every member
while read -r name addr; do
	{ if why=$(ssh -n -o BatchMode=yes -o StrictHostKeyChecking=yes -o ConnectTimeout=10 -o "HostKeyAlias=$name" -o "UserKnownHostsFile=/etc/pve/nodes/$name/ssh_known_hosts" -o GlobalKnownHostsFile=none "root@$addr" true 2>&1)
	then echo "$name ok"; else echo "$name $(printf '%s' "$why" | tr '\r\n' '  ')"; fi; } &
done
wait
`

// trustAmong finds the members that a node's root cannot log in to, with the reason.
func trustAmong(ctx context.Context, t module.Target, from string, members []pve.NodeState) (map[string]string, error) {
	var lines strings.Builder
	for _, m := range members {
		addr, err := memberAddr(m)
		if err != nil {
			return nil, err
		}
		fmt.Fprintf(&lines, "%s %s\n", m.Hostname, addr)
	}
	out, err := act(ctx, t, from, transport.Command{Script: amongScript, Stdin: []byte(lines.String()), Timeout: 45 * time.Second})
	if err != nil {
		return nil, fmt.Errorf("%s: cannot log in to the other members: %w", from, err)
	}
	broken := map[string]string{}
	for _, m := range members {
		broken[m.Hostname] = "no response"
	}
	for line := range strings.Lines(out) {
		name, why, _ := strings.Cut(strings.TrimSpace(line), " ")
		if why == "ok" {
			delete(broken, name)
		} else if _, asked := broken[name]; asked {
			broken[name] = why
		}
	}
	return broken, nil
}

func memberAddr(s pve.NodeState) (netip.Addr, error) {
	if m, ok := s.Members.Member(s.Hostname); ok {
		if a, err := netip.ParseAddr(m.IP); err == nil {
			return a, nil
		}
	}
	return netip.Addr{}, fmt.Errorf("%s: /etc/pve/.members has no address for this node (check: cat /etc/pve/.members)", s.Host)
}
