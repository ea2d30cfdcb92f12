package login

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/sshd"
)

// File is a path that a change is about to touch.
type File struct {
	// Edit has no Change if the new text is not known. The last of its Names is what is replaced.
	Edit
	// Holds says that a directory or a link is there, or will be.
	Holds bool
}

// File judges the change of a path, and puts it under the guard if a login rests on that path.
func (g *Guard) File(ctx context.Context, c *module.Change, file File) error {
	edits, unsure := g.earlier()
	for _, e := range edits { // they may name further files
		if strings.HasPrefix(e.Names[0], sshd.Main) {
			added, _ := e.Change("") // one that fails adds nothing
			g.config += added + "\n"
		}
	}
	r := g.roleOf(file.Names, file.Holds)
	if r == unrelated {
		return nil
	}
	f, err := g.readFacts(ctx)
	if err != nil {
		return err
	}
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
	case r == keys && file.Change != nil:
		losses, err = g.byEditedKeys(ctx, f, edits, unsure)
	case r == daemon || r == unit:
		losses, err = g.bySSHD(ctx, f, edits, unsure || file.Change == nil)
		way.save += "\n" + saveUnits
		way.reactivate, how = restartSSHD, "restarts sshd; "
		if r == unit || f.socket {
			way.reactivate = "systemctl daemon-reload\n" + restartSSHD
		}
		way.activate = checkSSHD + way.reactivate + checkUnits
	}
	if err != nil {
		return err
	}
	err = g.settle(c.Summary, losses)
	better := map[role]string{network: "network", firewall: "firewall"}[r]
	if refusal, ok := errors.AsType[*module.Refusal](err); ok && better != "" {
		refusal.Fix = "use the module " + better + ", which reverts a change that cuts a node off"
	} else if better != "" && err == nil {
		g.t.Warn(g.host(), fmt.Sprintf("a mistake in %s can lock you out, and this task cannot revert it. "+
			"The module %s checks the change, and reverts it if the node is cut off", file.Names[0], better))
	}
	if err != nil || better != "" {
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
		undo: p + `tmp=${p%/*}/.pxrun-trial
case $p in /etc/pve/*) until mountpoint -q /etc/pve && touch "$tmp" && rm "$tmp"; do sleep 2; done;; esac
if [ -e saved/directory ]; then
	read -r mode owner <saved/directory
	mkdir -p "$p"
	case $p in /etc/pve/*) ;; *) chown "$owner" "$p"; chmod "00$mode" "$p";; esac
elif [ -e saved/file ] || [ -L saved/file ]; then
	case $p in /etc/pve/*) cat saved/file >"$tmp";; *) cp -aT saved/file "$tmp"; [ -L "$tmp" ] || sync "$tmp";; esac
	mv -fT "$tmp" "$p"
elif [ -d "$p" ] && [ ! -L "$p" ]; then rmdir "$p"
else rm -f "$p"; fi
[ ! -d "${p%/*}/" ] || sync "${p%/*}/"`,
	}
}

// A restart keeps the open connections. Unlike a reload it tells whether sshd came up, and it reads /etc/default/ssh.
const (
	saveUnits = `for u in ssh.service sshd.service; do if systemctl -q is-active $u; then echo $u >saved/service; break; fi; done
if systemctl -q is-active ssh.socket; then touch saved/socket; fi
for u in ssh.service ssh.socket networking.service pve-cluster.service; do
	if systemctl -q is-enabled $u 2>/dev/null; then echo $u; fi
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
	checkUnits = `for u in $(cat saved/enabled); do
	systemctl -q is-enabled $u || { echo "$u would not start after a reboot"; exit 1; }
done`
)

// KeyFiles are the files in which sshd looks for the keys of a user, once earlier tasks have made their edits.
func (g *Guard) KeyFiles(ctx context.Context, u sshd.User) ([]string, error) {
	edits, _ := g.earlier()
	settings, _, err := g.ask(ctx, []expected{{Login: sshd.Login{User: u}}}, edits)
	return append(settings, nil)[0].KeyFiles(u), err
}
