package login

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/shares"
	"github.com/pxrun/pxrun/internal/base/shellfile"
	"github.com/pxrun/pxrun/internal/pve/sshd"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// File is a path that a change is about to touch.
type File struct {
	// Edit has no Change if the new text is not known. The last of its Names is what is replaced.
	Edit
	// Holds says that a directory or a link is there, or will be.
	Holds bool
}

// Concerns reports whether a login rests on a path.
func (g *Guard) Concerns(file File) bool {
	g.addPlannedConfig()
	return g.roleOf(file.Names, file.Holds) != unrelated
}

// addPlannedConfig adds what earlier tasks write into sshd's configuration, once.
func (g *Guard) addPlannedConfig() {
	if g.foreseen {
		return
	}
	g.foreseen = true
	for p := range forecast.Touching(g.t, path.Dir(sshd.Main)) { // its edits may name further files
		if e, is := editOf(p); is && strings.HasPrefix(e.Names[0], sshd.Main) {
			added, _ := e.Change("") // one that fails adds nothing
			g.config += added + "\n"
		}
	}
}

// File judges the change of a path, and puts it under the guard if a login rests on that path.
func (g *Guard) File(ctx context.Context, c *module.Change, file File) error {
	g.addPlannedConfig()
	r := g.roleOf(file.Names, file.Holds)
	if r == unrelated {
		return nil
	}
	f, err := g.readFacts(ctx)
	if err != nil {
		return err
	}
	edits, unsure := g.earlier()
	if file.Change != nil {
		edits = append(edits, file.Edit)
	}
	var losses []loss
	way, how := pathWay(file.Names[len(file.Names)-1]), ""
	switch {
	case r == network && file.Change != nil:
		losses, err = g.byEditedInterfaces(ctx, f, edits)
	case r == firewall && file.Change != nil:
		losses, err = g.byFirewall(ctx, f, edits)
	case r == naming && file.Change != nil && f.node != "":
		losses, err = g.byEditedNames(ctx, f, edits)
	case r == keys && file.Change != nil:
		losses, err = g.byEditedKeys(ctx, f, edits, unsure)
	case r == daemon || r == unit:
		losses, err = g.bySSHD(ctx, f, edits, unsure || file.Change == nil)
		way, how = f.withSSHD(way, r)
	}
	if err != nil {
		return err
	}
	locksNodesOut := slices.ContainsFunc(losses, func(l loss) bool { return l.of == OfNodes && !l.unsure })
	if (r == daemon || r == keys) && file.Change != nil && !locksNodesOut {
		more, err := g.byEditedForwarding(ctx, f, edits)
		if err != nil {
			return err
		}
		losses = append(losses, more...)
	}
	err = g.settle(c.Summary, losses)
	better := map[role]string{network: "network", firewall: "firewall"}[r]
	if slices.ContainsFunc(losses, func(l loss) bool { return l.of == unproved }) {
		better = "" // the module firewall refuses such a node
	}
	if refusal, ok := errors.AsType[*module.Refusal](err); ok && better != "" {
		refusal.Fix = "use the module " + better + ", which reverts a change that makes a node unreachable"
	} else if better != "" && err == nil {
		g.t.Warn(g.host(), fmt.Sprintf("a mistake in %s can lock you out, and this task cannot revert the change. "+
			"The module %s checks the change, and reverts it if the node becomes unreachable", file.Names[0], better))
	}
	if err != nil || r >= network { // no new login would show a mistake
		return err
	}
	return g.protect(ctx, c, f, way, how)
}

// pathWay saves whatever is at a path with its mode and owner, and puts it back. /etc/pve has neither, and needs quorum.
func pathWay(path string) wayBack {
	p := "p=" + shellescape.Quote(path) + "\n"
	return wayBack{
		look: p + `stat -c '%F %a %u %g' "$p"; readlink "$p"; [ -L "$p" ] || sha256sum "$p"`,
		save: p + `if [ -d "$p" ] && [ ! -L "$p" ]; then stat -c '%a %u:%g' "$p" >saved/directory
elif [ -e "$p" ] || [ -L "$p" ]; then cp -a "$p" saved/file; fi
for f in saved/*; do if [ -f "$f" ] && [ ! -L "$f" ]; then sync "$f"; fi; done
sync saved`,
		undo: p + shellfile.Fill(fileUndoFile),
	}
}

//go:embed file_undo.sh
var fileUndoFile string

// withSSHD adds to a way back that sshd reads its files again, if pxrun can make it do so. how says that for the plan.
func (f *facts) withSSHD(way wayBack, r role) (_ wayBack, how string) {
	if !f.root {
		return way, ""
	}
	if !f.systemd {
		way.save += "\n" + saveListener
		way.activate, way.reactivate = "[ ! -e saved/listener ] || sshd -t\n"+reloadListener, reloadListener
		return way, "reloads sshd; "
	}
	way.save += "\n" + saveUnits
	if way.reactivate = restartSSHD; r == unit || f.socket {
		way.reactivate = shares.Systemctl("daemon-reload") + "\n" + restartSSHD
	}
	way.activate = checkSSHD + way.reactivate + checkUnits
	return way, "restarts sshd; "
}

// Without systemd, SIGHUP makes the listening sshd start anew. It ends if it cannot, and the way back then starts another.
const (
	saveListener = `pid=$(cat "$(sshd -T | sed -n 's/^pidfile //p')") || :
if grep -qx sshd "/proc/$pid/comm"; then echo "$pid" >saved/listener; fi`
	// Until it has taken the signal, it may accept a connection with its old settings. SIGHUP is the lowest bit of the mask.
	reloadListener = `if [ -e saved/listener ]; then
	read -r pid <saved/listener
	kill -HUP "$pid" || "$(command -v sshd)"
	while grep -qs '^ShdPnd:.*[13579bdf]$' "/proc/$pid/status"; do sleep 0.05; done
fi`
)

// A restart keeps the open connections. Unlike a reload it tells whether sshd came up, and it reads /etc/default/ssh.
const (
	// A unit counts as enabled as long as an alias leads to it, so the default target is asked too.
	boots = `boots() { systemctl -q is-enabled $1 && systemctl list-dependencies --plain default.target | grep -q " $1$"; }
`
	saveUnits = boots + `for u in ssh.service sshd.service; do if systemctl -q is-active $u; then echo $u >saved/service; break; fi; done
if systemctl -q is-active ssh.socket; then touch saved/socket; fi
for u in ssh.service ssh.socket networking.service pve-cluster.service; do
	if boots $u 2>/dev/null; then echo $u; fi
done >saved/enabled
sync saved/enabled saved`
	checkSSHD   = "[ ! -s saved/service ] || sshd -t\n"
	restartSSHD = `if [ -s saved/service ]; then
	read -r u <saved/service
	systemctl reset-failed $u
	if [ -e saved/socket ]; then systemctl stop $u; systemctl reset-failed ssh.socket; systemctl restart ssh.socket; fi
	systemctl restart $u
fi
`
	checkUnits = boots + `for u in $(cat saved/enabled); do
	boots $u || { echo "$u would not start after a reboot"; exit 1; }
done`
)

// KeyFiles are the files in which sshd looks for the keys of a user, once earlier tasks have made their edits. It warns of other
// sources of keys, from which pxrun can remove none.
func (g *Guard) KeyFiles(ctx context.Context, u sshd.User) ([]string, error) {
	edits, _ := g.earlier()
	settings, _, err := g.ask(ctx, []expected{{Login: sshd.Login{User: u}}}, edits)
	s := append(settings, nil)[0]
	for _, source := range []string{"AuthorizedKeysCommand", "TrustedUserCAKeys"} {
		if s.Uses(strings.ToLower(source)) && !s.Uses("revokedkeys") {
			g.t.Warn(g.host(), fmt.Sprintf("sshd uses %s, so a key that is removed from the files of %s may still be accepted for logins. "+
				"To block the key, list it in sshd's RevokedKeys file", source, u.Name))
		}
	}
	return slices.Concat(s.KeyFiles(u), sshd.PersonalKeyFiles(g.config, u)), err
}
