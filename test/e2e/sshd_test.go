//go:build e2e

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// sshdSite has one host, and pxrun logs in to it as ops with sudo.
type sshdSite struct {
	*admin
	h *host
}

func newSSHDSite(t *testing.T) sshdSite {
	t.Helper()
	h := newHost(t, hostSpec{name: "app", sshd: "Include /etc/ssh/sshd_config.d/*.conf\n", setup: `
		mkdir /etc/ssh/sshd_config.d
		useradd -m -s /bin/bash ops
		cp -a /root/.ssh /home/ops && chown -R ops: /home/ops
		echo 'ops ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/ops`})
	return sshdSite{newAdmin(t, h), h}
}

func (s sshdSite) declare(module, args string) {
	host := s.h.block(`user = "ops"`, `become { method = "sudo" }`)
	s.write("site.hcl", fmt.Sprintf("%srunbook \"r\" {\nhosts = [host.app]\ntask %q \"t\" {\n%s\n}\n}\n", host, module, args))
}

func (s sshdSite) file(path, content string) {
	s.declare("file", fmt.Sprintf("path = %q\ncontent = %q", path, content+"\n"))
}

// loginWorks asks OpenSSH's client.
func (s sshdSite) loginWorks() bool {
	return s.command(s.t.Context(), "ssh", "-F", "none", "-o", "BatchMode=yes", "-o", "UserKnownHostsFile="+s.path(".ssh/known_hosts"),
		"-i", s.path(".ssh/id_ed25519"), "ops@"+s.h.address, "sudo -n true").Run() == nil
}

const sshdDropIn = "/etc/ssh/sshd_config.d/site.conf"

func TestSSHDJudgesAPlannedConfiguration(t *testing.T) {
	t.Parallel()
	s := newSSHDSite(t)
	for content, saw := range map[string]string{
		"\nX11Forwarding noo": "site.conf line 2",
		"Port 2222":           ":2222",
		"AllowGroups adm":     "allowgroups adm",
		"Match User ops\n PubkeyAuthentication no": "pubkeyauthentication no",
		"AuthorizedKeysFile /etc/ssh/keys/%u":      "/etc/ssh/keys/ops",
		"AllowUsers ops@192.168.99.0/24":           "allowusers",
	} {
		s.file(sshdDropIn, content)
		s.pxrun("plan", "site.hcl").exits(6).says(saw, `allow_lost_logins = ["pxrun"]`)
	}
	s.declare("package", `names = ["sudo"]`+"\nstate = \"absent\"")
	s.pxrun("plan", "site.hcl").exits(6).says("apt would remove sudo")

	// The Match must not swallow the lines that follow the Include, and the daemon itself must show the new setting.
	s.file(sshdDropIn, "PermitRootLogin no\nVersionAddendum changed\nMatch User root\n PubkeyAuthentication no")
	s.apply()
	require.Contains(t, s.h.sh("ssh-keyscan -t ed25519 localhost 2>&1"), "changed")
	require.True(t, s.loginWorks())

	s.h.sh("cd /home/ops/.ssh; ssh-keygen -q -t rsa -b 2048 -N '' -f old; sed s/^ssh-rsa/rsa-sha2-512/ old.pub >authorized_keys2")
	const oldKey = "ssh -o BatchMode=yes -o StrictHostKeyChecking=no -o IdentitiesOnly=yes -i /home/ops/.ssh/old ops@localhost true"
	s.h.sh(oldKey)
	s.declare("account", fmt.Sprintf("name = \"ops\"\nrevoked_keys = [%q]", strings.TrimSpace(s.h.read("/home/ops/.ssh/old.pub"))))
	s.apply()
	out, _ := s.h.try(oldKey)
	require.Contains(t, out, "Permission denied")
}

func TestARevokedKeyLeavesTheFilesOfEveryMatch(t *testing.T) {
	t.Parallel()
	s := newSSHDSite(t)
	s.h.sh(`cd /etc/ssh; ssh-keygen -q -t ed25519 -N '' -f old; cp old.pub keys-of-ops
		printf 'Match Address 127.0.0.1\nAuthorizedKeysFile /etc/ssh/keys-of-%%u\n' >>sshd_config
		echo TrustedUserCAKeys /etc/ssh/old.pub >` + sshdDropIn + `; systemctl restart ssh`)
	const oldKey = "ssh -o BatchMode=yes -o StrictHostKeyChecking=no -o IdentitiesOnly=yes -i /etc/ssh/old ops@127.0.0.1 true"
	s.h.sh(oldKey)
	s.declare("account", fmt.Sprintf("name = \"ops\"\nrevoked_keys = [%q]", strings.TrimSpace(s.h.read("/etc/ssh/old.pub"))))
	s.pxrun("apply", "site.hcl", "--auto-approve").exits(0).says("sshd uses TrustedUserCAKeys")
	out, _ := s.h.try(oldKey)
	require.Contains(t, out, "Permission denied")
}

func TestALoginByKeyAndPassword(t *testing.T) {
	t.Parallel()
	s := newSSHDSite(t)
	s.h.sh(`echo ops:word-7 | chpasswd; printf 'PasswordAuthentication yes\nAuthenticationMethods publickey,password\n' \
		>/etc/ssh/sshd_config.d/both.conf; systemctl restart ssh`)
	s.file(sshdDropIn, "X11Forwarding no")
	out, exit := s.atTerminal([]string{"plan", "site.hcl"}, "Password", "word-7\n")
	require.Zero(t, exit, "%s", out)
	s.declare("account", "name = \"ops\"\npassword_hash = \"*\"")
	out, exit = s.atTerminal([]string{"plan", "site.hcl"}, "Password", "word-7\n")
	require.Equal(t, 6, exit, "%s", out)
	require.Contains(t, out, "may need its current password")
}

func TestAJumpHostGoesOnForwarding(t *testing.T) {
	t.Parallel()
	s := newSSHDSite(t)
	const keys, inner = "/home/ops/.ssh/authorized_keys", "host \"inner\" {\naddress = \"127.0.0.2\"\nssh { jump = host.app }\n}\n"
	for _, c := range []struct {
		path, content string
		exit          int
	}{
		{sshdDropIn, "AllowTcpForwarding no", 6},
		{sshdDropIn, "DisableForwarding yes", 6},
		{sshdDropIn, "PermitOpen 127.0.0.3:22", 6},
		{sshdDropIn, "AllowTcpForwarding local\nPermitOpen 127.0.0.3:22 127.0.0.2:22", 0},
		{keys, "restrict " + land.key.public, 6},
		{keys, "restrict,port-forwarding " + land.key.public, 0},
	} {
		s.file(c.path, c.content)
		s.write("site.hcl", s.read("site.hcl")+inner)
		if result := s.pxrun("plan", "site.hcl").exits(c.exit); c.exit != 0 {
			result.says("behind this jump host")
		}
	}
}

func TestSSHDIsTriedWithoutSystemd(t *testing.T) {
	t.Parallel()
	s := newSSHDSite(t)
	s.h.sh("systemctl stop ssh; rm -r /run/systemd/system /usr/bin/systemctl; mkdir -p /run/sshd; /usr/sbin/sshd")
	s.file(sshdDropIn, "VersionAddendum changed")
	s.apply()
	require.Contains(t, s.h.sh("ssh-keyscan -t ed25519 localhost 2>&1"), "changed")
	// A listener that gets no processor time finds the signal and the next connection at once, and takes the connection.
	s.h.sh(`(until grep -qs . /tmp/tmp.*/saved/listener; do sleep .01; done
		pid=$(cat /run/sshd.pid); taskset -p 1 $pid
		timeout 0.9 taskset 1 chrt -f 1 sh -c 'while :; do :; done') >/dev/null 2>&1 &`)
	s.file(sshdDropIn, "RevokedKeys /etc/ssh/missing")
	s.pxrun("apply", "site.hcl", "--auto-approve").exits(1).says("the change was reverted", "login as ops refused")
	require.True(t, s.loginWorks())
}

func TestSSHDStillStartsWithTheHost(t *testing.T) {
	t.Parallel()
	s := newSSHDSite(t)
	const link = "/etc/systemd/system/multi-user.target.wants/ssh.service"
	s.h.sh("systemctl enable ssh; systemctl set-default multi-user.target")
	s.declare("file", fmt.Sprintf("path = %q\nstate = \"absent\"", link))
	s.pxrun("apply", "site.hcl", "--auto-approve").exits(1).says("would not start after a reboot")
	s.h.sh("test -L " + link)
}

func TestALostLoginIsReverted(t *testing.T) {
	t.Parallel()
	for name, c := range map[string][2]string{
		"revocation": {sshdDropIn, "RevokedKeys /etc/ssh/missing"},
		"PAM":        {"/etc/pam.d/sshd", "account required pam_deny.so"},
		"sudo":       {"/etc/sudoers.d/ops", "# nothing"},
		"the shell":  {"/home/ops/.bashrc", "exit"},

		"what the shell reads": {"/home/ops/settings", "exit"},
		"what PAM reads":       {"/etc/denied", "ops"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSSHDSite(t)
			s.h.sh(`echo '[ ! -f ~/settings ] || . ~/settings' >/home/ops/.bashrc; touch /etc/denied
				sed -i '1i account required pam_listfile.so item=user sense=deny file=/etc/denied' /etc/pam.d/sshd`)
			state := "ls -ln " + c[0] + "; cat " + c[0]
			before, _ := s.h.try(state)
			s.file(c[0], c[1])
			s.pxrun("apply", "site.hcl", "--auto-approve").exits(1).says("the previous state", "allow_lost_logins")
			after, _ := s.h.try(state)
			require.Equal(t, before, after)
			require.True(t, s.loginWorks())
		})
	}
}
