package doctor

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"
	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/agent"
)

const agentWithin = 2 * time.Second

// checkSSH only warns: a site may name other keys, or a password.
func (i Installation) checkSSH(ctx context.Context) (all []Finding) {
	if i.Agent != "" {
		switch keys, err := agentKeys(ctx, i.Agent); {
		case err != nil:
			all = append(all, warning("SSH agent", "not responding: "+err.Error(), "start an agent, or unset SSH_AUTH_SOCK"))
		case len(keys) == 0:
			all = append(all, warning("SSH agent", "no keys loaded", "ssh-add"))
		default:
			all = append(all, ok("SSH agent", fmt.Sprintf("keys loaded: %d", len(keys))))
		}
	}
	dir := filepath.Join(i.Home, ".ssh")
	entries, _ := os.ReadDir(dir) // no folder, no keys
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), "id_") && filepath.Ext(e.Name()) == "" {
			all = append(all, checkKey(filepath.Join(dir, e.Name())))
		}
	}
	if len(all) == 0 {
		all = append(all, warning("SSH", "no agent, and no key "+dir+"/id_*", "run ssh-keygen, unless the site or ssh_config specifies a key. The lab does not need a key"))
	}
	return all
}

func agentKeys(ctx context.Context, socket string) ([]*agent.Key, error) {
	conn, err := (&net.Dialer{Timeout: agentWithin}).DialContext(ctx, "unix", socket)
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }()
	if err := conn.SetDeadline(time.Now().Add(agentWithin)); err != nil {
		return nil, err
	}
	return agent.NewClient(conn).List()
}

func checkKey(file string) Finding {
	const subject = "SSH key"
	text, err := os.ReadFile(file)
	if err != nil {
		return warning(subject, err.Error(), "make the file readable for this user")
	}
	if info, err := os.Stat(file); err == nil && info.Mode()&0o077 != 0 {
		return warning(subject, "other users have access to "+file, "chmod 600 "+shellescape.Quote(file))
	}
	_, err = ssh.ParseRawPrivateKey(text)
	if _, locked := errors.AsType[*ssh.PassphraseMissingError](err); locked {
		return ok(subject, file+" (has a passphrase, so schedules cannot use it)")
	}
	if err != nil {
		return warning(subject, "pxrun cannot use "+file+": "+err.Error(), "replace the key; to use a hardware token, load its key into an SSH agent")
	}
	return ok(subject, file)
}
