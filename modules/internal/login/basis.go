// Package login keeps a task from taking away the next SSH login: pxrun's own, and those between the nodes. A plan refuses what
// is sure to lose one. What only may is made under a guard that reverts it. See docs/adr/guards.md#adr-70.
package login

import (
	"context"
	_ "embed"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/shellfile"
	"github.com/pxrun/pxrun/internal/pve/sshd"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/guarded"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// readLimit bounds reads that a hung pmxcfs or file server would hold up.
const readLimit = 20 * time.Second

// basisScript is sent with every task on a file, so it starts few programs. The connection sets the two variables.
//
//go:embed basis.sh
var basisScript string

// Probe is the read that New makes.
func Probe() transport.Command {
	return transport.Command{
		Script:  shellfile.Fill(basisScript, "open_link", guarded.OpenLink, "sshd_config", sshd.Main) + "\n",
		Timeout: readLimit,
	}
}

// role is what a file does for a login.
type role int

const (
	unrelated role = iota
	atLogin        // it is read for each login
	keys           // and has the keys that may log in
	daemon         // sshd reads it when it starts
	unit           // systemd reads it
	network        // it configures the interfaces
	firewall       // it has rules of the firewall of Proxmox VE
	naming         // it gives the node its name, or that name an address
)

// usual are the files and folders that a login rests on. A relative path is in the home directory.
var usual = map[role][]string{
	atLogin: {
		"/etc/ssh", "/etc/pam.d", "/etc/pam.conf", "/etc/security", "/etc/nsswitch.conf", "/etc/passwd", "/etc/shadow", "/etc/group",
		"/etc/shells", "/etc/nologin", "/run/nologin", "/var/run/nologin", "/run/sshd", "/etc/hosts.allow", "/etc/hosts.deny",
		"/etc/environment", "/etc/bash.bashrc", "/etc/zsh", "/etc/ld.so.preload", "/etc/pve/nodes/*/ssh_known_hosts",
		"/etc/pve/local/ssh_known_hosts", "/usr/lib/openssh", "/usr/bin/ssh", "/usr/bin/sh", "/usr/bin/[bd]ash", "/bin/sh", "/bin/[bd]ash",
		".ssh", ".bashrc", ".zshenv", ".cshrc", ".tcshrc", ".pam_environment",
	},
	keys:     {".ssh/authorized_keys", ".ssh/authorized_keys2"},
	daemon:   {sshd.Main, sshd.Main + ".d", "/etc/ssh/ssh_host_*", "/etc/ssh/sshd_not_to_be_run", "/etc/default/ssh", "/usr/sbin/sshd"},
	unit:     unitFiles("ssh.s*", "sshd.s*", "networking.service*", "pve-cluster.service*", "service.d", "default.target"),
	network:  {"/etc/network/interfaces", "/etc/network/interfaces.new", "/etc/network/interfaces.d"},
	firewall: {"/etc/pve/firewall/*.fw", "/etc/pve/nodes/*/host.fw", "/etc/pve/local/host.fw"},
	naming:   {hostnameFile, hostsFile},
}

var sudoFiles = []string{"/etc/sudoers", "/etc/sudoers.d", "/etc/sudo.conf", "/usr/bin/sudo"}

func unitFiles(names ...string) (patterns []string) {
	for _, top := range []string{"/etc", "/run", "/lib", "/usr/lib"} {
		for _, name := range names {
			patterns = append(patterns, top+"/systemd/system/"+name, top+"/systemd/system/*.wants/"+name)
		}
	}
	return patterns
}

// named are the settings of sshd that name further files.
var named = map[string]role{
	"hostkey": daemon, "hostcertificate": daemon, "authorizedkeysfile": keys, "authorizedkeyscommand": atLogin,
	"authorizedprincipalsfile": atLogin, "authorizedprincipalscommand": atLogin, "trustedusercakeys": atLogin, "revokedkeys": atLogin,
	"forcecommand": atLogin,
}

// mention finds the paths in a line of PAM or of the shell.
var mention = lazy.Compile(`[\s="'](?:~/|\$HOME/|\$\{HOME}/|(/))([^\s"';&|)]+)`)

var root = sshd.User{Name: "root", UID: "0", Home: "/root"}

// Guard judges the changes of one task on one host.
type Guard struct {
	t          module.Target
	allowed    []string  // the logins that the task may take away
	user       sshd.User // pxrun's
	key        string    // the fingerprint of its key, if that is known
	byPassword bool
	answered   bool   // the login took a password or a code, with or without a key
	config     string // the lines of sshd's configuration, PAM and .bashrc that name files
	foreseen   bool   // config includes the edits of earlier tasks
	links      [][2]string
}

// New is for plans, before they read the state of what they may change: it waits for a guard that may still revert that.
func New(ctx context.Context, t module.Target, allowed []string) (*Guard, error) {
	g := &Guard{t: t, allowed: allowed, user: root}
	out, err := g.run(ctx, Probe())
	if err != nil {
		return nil, fmt.Errorf("cannot find the files that SSH logins depend on: %w", err)
	}
	link := ""
	for line := range strings.Lines(out) {
		switch what, rest, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " "); what {
		case "login":
			if g.key, _, _ = strings.Cut(rest, " "); g.key == "none" {
				g.key, g.byPassword = "", true
			}
		case "answered":
			g.answered = rest == "true"
		case "passwd":
			if f := strings.Split(rest, ":"); len(f) == 7 {
				g.user = sshd.User{Name: f[0], UID: f[2], Home: f[5]}
			}
		case "link":
			link = rest
		case "to":
			g.links = append(g.links, [2]string{link, rest})
		case "trial":
			err = guarded.Check(ctx, t, g.host())
		default:
			g.config += line
		}
	}
	return g, err
}

func (g *Guard) host() string { return g.t.Host().Name }

// run returns the output of a command that must succeed.
func (g *Guard) run(ctx context.Context, c transport.Command) (string, error) {
	r, err := members.Exec(ctx, g.t, g.host(), c)
	return string(r.Stdout), err
}

// roleOf returns the highest role that a path has by one of its names. Whatever lies above such a file counts if it is a
// directory or a link, since its mode and owner decide too.
func (g *Guard) roleOf(names []string, holds bool) (found role) {
	consider := func(r role, pattern string) {
		for _, p := range g.aliases(pattern) {
			for _, name := range names {
				if within(name, p) {
					found = max(found, r)
				} else if holds && r < network && strings.HasPrefix(p, name+"/") {
					found = max(found, atLogin)
				}
			}
		}
	}
	users := []sshd.User{root}
	if g.user.Name != root.Name {
		users = append(users, g.user)
		for _, pattern := range sudoFiles {
			consider(atLogin, pattern)
		}
	}
	for r, patterns := range g.patterns() {
		for _, pattern := range patterns {
			for _, u := range users {
				consider(r, u.Expand(pattern))
			}
		}
	}
	return found
}

// patterns are the usual files, and those that sshd's configuration, PAM or .bashrc name.
func (g *Guard) patterns() map[role][]string {
	all := map[role][]string{daemon: sshd.Includes(g.config)}
	for line := range strings.Lines(g.config) {
		if keyword, args := sshd.Directive(line); named[keyword] != unrelated {
			all[named[keyword]] = append(all[named[keyword]], args...)
		}
		for _, m := range mention.FindAllStringSubmatch(line, -1) {
			all[atLogin] = append(all[atLogin], m[1]+m[2])
		}
	}
	for r, patterns := range usual {
		all[r] = append(all[r], patterns...)
	}
	return all
}

// aliases are a pattern, and where the symbolic links on its way or below it lead.
func (g *Guard) aliases(pattern string) []string {
	all := []string{pattern}
	for _, link := range g.links {
		if rest, ok := strings.CutPrefix(pattern, link[0]+"/"); ok {
			all = append(all, path.Join(link[1], rest))
		} else if within(link[0], pattern) {
			all = append(all, link[1])
		}
	}
	return all
}

// within reports whether a path or a directory above it matches a pattern.
func within(file, pattern string) bool {
	if literal, _, _ := strings.Cut(pattern, "*"); !strings.ContainsAny(literal, "[?") && !strings.HasPrefix(file, literal) {
		return false
	}
	for ; len(file) > 1; file = path.Dir(file) {
		if sshd.Matches(pattern, file) {
			return true
		}
	}
	return false
}

// The logins, as the argument allow_lost_logins names them.
const (
	OfPxrun = "pxrun"
	OfNodes = "nodes"
	// ofMigration is a part of OfNodes.
	ofMigration = "migration"
	// unproved stands for all logins that pass a firewall whose rules pxrun cannot evaluate.
	unproved = "unproved"
)

func (g *Guard) keeps(login string) bool {
	if login == ofMigration && !g.keeps(OfNodes) {
		return false
	}
	return !slices.Contains(g.allowed, login)
}
