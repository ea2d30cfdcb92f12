package login

import (
	"context"
	"errors"
	"path"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/shares"
)

// Units by what they do for a login. The names are patterns, without ".service".
var (
	servers = []string{"ssh", "sshd", "ssh.socket", "sshd.socket"}
	// carriers must run.
	carriers = map[string]string{
		"networking":            "it brings the network up",
		"systemd-networkd":      "it brings the network up",
		"NetworkManager":        "it brings the network up",
		"pve-cluster":           "it provides /etc/pve, which contains root's keys",
		"sysinit.target":        "sshd needs it",
		"multi-user.target":     "it starts sshd",
		"systemd-user-sessions": "it allows users other than root to log in",
		"system.slice":          "sshd runs in it",
	}
	// enders stop sshd when they start.
	enders = []string{
		"rescue*", "emergency*", "shutdown.target", "poweroff.target", "halt.target", "suspend.target", "hibernate.target",
		"systemd-poweroff", "systemd-halt",
	}
	// filters load rules that may drop a login, and remove them when they stop.
	filters = []string{
		"nftables", "iptables", "ip6tables", "netfilter-persistent", "ufw", "firewalld", "shorewall*", "ferm", "fail2ban", "sshguard",
		"pve-firewall", "proxmox-firewall",
	}
	// helpers may carry a connection, know its user or hold the user's keys.
	helpers = []string{
		"wg-quick@*", "openvpn*", "tailscaled", "zerotier-one", "netbird", "strongswan*", "ipsec", "frr", "bird*", "keepalived",
		"openvswitch-switch", "ovs*", "ifup@*", "dhcpcd*", "sssd", "nslcd", "winbind", "autofs", "*.mount",
	}
)

func among(patterns []string, unit string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		matched, _ := path.Match(pattern, strings.TrimSuffix(unit, ".service")) // the patterns are well-formed
		return matched
	})
}

// Concerns reports whether a login may rest on a unit.
func Concerns(unit string) bool {
	return among(slices.Concat(servers, enders, filters, helpers), unit) || carriers[strings.TrimSuffix(unit, ".service")] != ""
}

var opposite = map[string]string{"start": "stop", "stop": "start"}

// Unit judges what systemctl is to do to a unit that Concerns a login, and puts that under the guard if it may pass.
func (g *Guard) Unit(ctx context.Context, c *module.Change, verb, unit string, active bool) error {
	ends, starts := verb == "stop" || verb == "disable" || verb == "mask", verb == "start" || verb == "restart" || verb == "reload"
	if !ends && !starts {
		return nil
	}
	f, err := g.readFacts(ctx)
	if err != nil {
		return err
	}
	edits, unsure := g.earlier()
	name, systemctl := strings.TrimSuffix(unit, ".service"), func(verb string) string { return "systemctl " + verb + " " + shellescape.Quote(unit) }
	var losses []loss
	switch {
	case among(servers, unit) && ends:
		losses = f.lose("logins to the host go through " + unit)
	case among(servers, unit): // the daemon forgets the configuration that works, so there is no way back
		losses, err = g.bySSHD(ctx, f, edits, unsure)
	case carriers[name] != "" && ends && (active || name == "pve-cluster"):
		losses = f.lose(unit + " must run: " + carriers[name])
	case name == "networking" && starts:
		losses, _, err = g.byInterfaces(ctx, f, edits)
	case among(enders, unit) && starts:
		losses = f.lose(unit + " would stop sshd")
	case among(filters, unit) && starts:
		way := wayBack{
			undo:   shares.Systemctl("disable", "--now", unit),
			leaves: unit + " is now stopped and disabled, so its rules protect nothing.\n",
		}
		return g.protect(ctx, c, f, way, "")
	case among(helpers, unit) && opposite[verb] != "":
		return g.protect(ctx, c, f, wayBack{undo: systemctl(opposite[verb])}, "")
	}
	if err == nil {
		err = g.settle(c.Summary, losses)
	}
	if refusal, ok := errors.AsType[*module.Refusal](err); ok {
		refusal.Look = systemctl("status")
	}
	if starts {
		g.attend(c, wayBack{})
	}
	return err
}

// OwnUnit proves a new login after the start of a unit that the admin has written, and stops the unit if that fails.
func OwnUnit(t module.Target, allowed []string, c *module.Change, verb, unit string) {
	if verb == "start" || verb == "restart" {
		(&Guard{t: t, allowed: allowed}).attend(c, wayBack{undo: "systemctl stop " + shellescape.Quote(unit), leaves: unit + " is now stopped.\n"})
	}
}
