package kinds_test

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/stretchr/testify/require"
)

// task is a task on pve1 alone.
func task(module, name string, args ...string) string {
	return fmt.Sprintf("task %q %q {\nhosts = [cluster.lab.nodes[0]]\n%s\n}\n", module, name, strings.Join(args, "\n"))
}

func fileTask(name, path, content string, more ...string) string {
	return task("file", name, append(more, fmt.Sprintf("path = %q\ncontent = %q", path, content))...)
}

func dropIn(content string, more ...string) string {
	return fileTask("conf", "/etc/ssh/sshd_config.d/10-site.conf", content+"\n", more...)
}

// loginsWork logs in to pve1 as pxrun does, and between the nodes as Proxmox VE does.
func (s *site) loginsWork() {
	s.t.Helper()
	s.expect(0, "exec", "-i", s.dir, "pve1", "--", "true")
	const login = "ssh -o BatchMode=yes -o HostKeyAlias=%s -o UserKnownHostsFile=/etc/pve/nodes/%[1]s/ssh_known_hosts root@%s true"
	s.shellOn("pve2", fmt.Sprintf(login, "pve1", "192.0.2.11"))
	s.shellOn("pve1", fmt.Sprintf(login, "pve2", "192.0.2.12"))
}

func TestWhatIsSureToEndALoginIsRefused(t *testing.T) {
	t.Parallel()
	const both, pxrun, nodes = `["pxrun", "nodes"]`, `["pxrun"]`, `["nodes"]`
	restart := task("service", "ssh", `name = "ssh"`, `state = "restarted"`)
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 0)
		defer s.close()
		for _, c := range []struct{ setUp, tasks, saw, override string }{
			{"", dropIn("PermitRootLogin no"), "permitrootlogin no", both},
			{"", dropIn("X11Forwarding noo"), "10-site.conf line 1: unsupported option", both},
			{"", dropIn("Port 2222"), "0.0.0.0:2222", both},
			{"", dropIn("PubkeyAcceptedAlgorithms rsa-sha2-512"), "the key is ssh-ed25519", pxrun},
			{"", dropIn("PubkeyAcceptedAlgorithms ssh-ed25519"), "the key is ssh-rsa", nodes},
			{"", dropIn("AllowUsers ann"), "allowusers ann", both},
			{"", dropIn("Match Address 192.0.2.12\n PubkeyAuthentication no"), "pubkeyauthentication no", nodes},
			{"", dropIn("AllowUsers root@192.0.2.12"), "allowusers root@192.0.2.12", pxrun},
			{"", dropIn("AuthorizedKeysFile /etc/ssh/keys/%u"), "would not be in /etc/ssh/keys/root", both},
			{"", dropIn("Include /srv/more.conf") + fileTask("more", "/srv/more.conf", "DenyGroups root\n"), "denygroups root", both},
			{"", task("line", "l", `path = "/etc/ssh/sshd_config"`, `match = "^PermitRootLogin"`, `line = "PermitRootLogin no"`), "permitrootlogin no", both},
			{"", fileTask("keys", "/root/.ssh/authorized_keys", "", "force = true"), "would not be in /root/.ssh/authorized_keys", both},
			{"", task("line", "l", `path = "/etc/network/interfaces"`, `match = "^auto vmbr0"`, `ensure = "absent"`), "vmbr0 would not come up", both},
			{"", task("line", "l", `path = "/etc/network/interfaces"`, `match = "bridge-ports"`, `line = " bridge-ports none"`), "lose its port", both},
			{"", fileTask("fw", "/etc/pve/firewall/cluster.fw", "[OPTIONS]\nenable: 1\n[RULES]\nIN DROP -p tcp -dport 22\n", "parents = true"), "IN DROP", both},
			{"ln -s /etc/ssh/sshd_config.d /srv/link", fileTask("f", "/srv/link/a.conf", "Port 2222\n"), "0.0.0.0:2222", both},
			{"", fileTask("f", "/etc/hosts", "127.0.1.1 pve1\n192.0.2.12 pve2 # not pve1\n"), "would give pve1 no address", both},
			{"", fileTask("f", "/etc/hostname", "other.example\n"), "would give other no address", both},
			{"", task("service", "s", `name = "networking"`, `state = "stopped"`), "it brings the network up", both},
			{"", task("service", "s", `name = "pve-cluster"`, `enabled = false`), "/etc/pve, which contains root's keys", both},
			{"", task("service", "s", `name = "ssh"`, `state = "stopped"`), "go through ssh.service", both},
			{"", task("service", "s", `name = "ssh"`, `enabled = false`), "go through ssh.service", both},
			{"", task("package", "p", `names = ["openssh-server"]`, `state = "absent"`), "apt would remove openssh-server", both},
			{"", task("package", "p", `names = ["openssh-client"]`, `state = "absent"`), "apt would remove openssh-", ""},
			{
				"groupadd keepers; usermod -G keepers root; echo AllowGroups keepers >/etc/ssh/sshd_config.d/groups.conf",
				task("account", "a", `name = "root"`, `groups = []`), "allowgroups keepers", both,
			},
			{
				"echo 'exit 1' >/usr/sbin/ip; chmod +x /usr/sbin/ip",
				task("line", "l", `path = "/etc/network/interfaces"`, `line = "# a note"`), "interfaces of pve1 cannot be read", both,
			},
			{"echo Prot 22 >/etc/ssh/sshd_config.d/typo.conf", restart, "Bad configuration option: Prot", both},
		} {
			s.shell(c.setUp)
			s.declare(c.tasks)
			s.lab.ResetWrites()
			out := strings.Join(strings.Fields(s.expect(engine.ExitRefused, "plan", "site", "-i", s.dir)), " ")
			require.Contains(t, out, c.saw)
			require.Contains(t, out, "allow_lost_logins = "+c.override)
			require.Empty(t, s.lab.Writes(), "a plan writes nothing")
		}
	})
}

func TestChangesThatKeepTheLoginsPass(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 0)
		defer s.close()
		s.declare(`
task "account" "root" {
  name          = "root"
  groups        = ["keepers"]
  create_groups = true
}
task "file" "conf" {
  path    = "/etc/ssh/sshd_config.d/10-site.conf"
  content = "PubkeyAcceptedAlgorithms ssh-ed25519,rsa-sha2-256\nPasswordAuthentication no\nAllowGroups keepers\nMatch User ann\n PubkeyAuthentication no\n"
}
task "line" "hosts" {
  path = "/etc/hosts"
  line = "192.0.2.200 nas"
}
task "service" "ssh" {
  name  = "ssh"
  state = "restarted"
  when  = task.conf.changed
}`)
		require.Contains(t, s.expect(0, "apply", "site", "--auto-approve", "-i", s.dir), "reverted unless a new login works")
		s.loginsWork()
		s.shell("sshd -T | grep -x 'allowgroups keepers'; [ ! -e /var/lib/pxrun/trial/open ]; [ ! -e /var/lib/pxrun/trial/last/saved ]")
		s.expect(0, "plan", "site", "--detailed-exitcode", "-i", s.dir)
	})
}

func TestWhatEndsALoginUnforeseenIsReverted(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ task, saw, after string }{
		"the mode of .ssh": {
			task("file", "f", `path = "/root/.ssh"`, `state = "directory"`, `mode = "0777"`), "new SSH connection",
			"[ $(stat -c %a /root/.ssh) = 700 ]",
		},
		"the key of the node": {
			task("file", "f", `path = "/root/.ssh/id_rsa"`, `state = "absent"`), "no longer works from pve1 to pve2",
			"[ $(stat -c %a /root/.ssh/id_rsa) = 600 ]",
		},
		"root's shell": {
			task("line", "l", `path = "/etc/passwd"`, `match = "^root:"`, `line = "root:x:0:0:root:/root:/usr/sbin/nologin"`),
			"new SSH connection", "grep '^root:.*/bin/bash' /etc/passwd",
		},
		"a host key in /etc/pve": {
			fileTask("f", "/etc/pve/nodes/pve2/ssh_known_hosts", "\n"), "no longer works from pve1 to pve2",
			"grep ^pve2 /etc/pve/nodes/pve2/ssh_known_hosts",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				s := newSite(t, 0)
				defer s.close()
				s.declare(c.task)
				out := strings.Join(strings.Fields(s.expect(engine.ExitFailed, "apply", "site", "--auto-approve", "-i", s.dir)), " ")
				require.Contains(t, out, "the previous state")
				require.Contains(t, out, c.saw)
				s.shell(c.after)
				s.loginsWork()
			})
		})
	}
}

func TestALostLoginComesBackWithoutPxrun(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 0)
		defer s.close()
		s.declare(task("file", "f", `path = "/root/.ssh"`, `state = "directory"`, `mode = "0777"`))
		s.cutAfter, s.cutBy = 1, func() int {
			info, err := s.lab.Machine("pve1").FS.Stat("/root/.ssh")
			if err == nil && info.Mode.Perm() == os.ModePerm {
				return 1
			}
			return 0
		}
		code, out := s.run("apply", "site", "--auto-approve", "-i", s.dir)
		require.NotZero(t, code, out)
		s.cutAfter = 0
		<-time.After(2 * time.Minute)
		s.loginsWork()
	})
}

func TestAnAdminMayGiveALoginUp(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 0)
		defer s.close()
		s.declare(dropIn("DenyUsers root@192.0.2.12", `allow_lost_logins = ["nodes"]`))
		require.Contains(t, s.expect(0, "apply", "site", "--auto-approve", "-i", s.dir), "the other nodes would be unable to log in")
		s.declare(dropIn("PermitRootLogin no", `allow_lost_logins = ["nodes"]`))
		s.expect(engine.ExitRefused, "plan", "site", "-i", s.dir)
		s.declare(dropIn("PermitRootLogin no", `allow_lost_logins = ["nodes", "pxrun"]`))
		require.Contains(t, s.expect(0, "apply", "site", "--auto-approve", "-i", s.dir), "pxrun would be unable to log in")
		s.expect(engine.ExitUnreachable, "exec", "-i", s.dir, "pve1", "--", "true")
	})
}

func TestEditsThatEndLiveMigration(t *testing.T) {
	t.Parallel()
	const hardened = "AllowTcpForwarding no"
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 0)
		defer s.close()
		for _, c := range []struct {
			setUp, tasks string
			exit         int
		}{
			{"", dropIn(hardened), engine.ExitRefused},
			{"", dropIn("Match Address 192.0.2.12\n PermitOpen 127.0.0.1:8006"), engine.ExitRefused},
			{"", task("line", "l", `path = "/etc/ssh/sshd_config"`, `line = "DisableForwarding yes"`), engine.ExitRefused},
			{"", dropIn(hardened, `allow_lost_logins = ["migration"]`), 0},
			{"", dropIn(hardened, `allow_lost_logins = ["nodes"]`), 0},
			{"", dropIn(hardened + "\nMatch User root Address 192.0.2.0/24\n AllowTcpForwarding local"), 0},
			{"echo migration: insecure >/etc/pve/datacenter.cfg", dropIn(hardened), 0},
			{"echo migration: secure,network=192.0.2.0/24 >/etc/pve/datacenter.cfg", dropIn(hardened), engine.ExitRefused},
		} {
			s.shell(c.setUp)
			s.declare(c.tasks)
			out := s.expect(c.exit, "plan", "site", "-i", s.dir)
			if c.exit != 0 {
				require.Contains(t, out, `allow_lost_logins = ["migration"]`)
			}
		}
		s.declare(dropIn(hardened, `allow_lost_logins = ["migration"]`))
		s.expect(0, "apply", "site", "-i", s.dir, "--auto-approve")
		s.declare(dropIn(hardened + "\nX11Forwarding no")) // it ends nothing any more
		s.expect(0, "plan", "site", "-i", s.dir)

		s.shellOn("pve2", "qm create 900 --memory 64 && qm start 900")
		s.shell("sleep 30")
		s.declare(task("migrate", "m", "guests = [900]", `target = "pve1"`))
		out := s.expect(engine.ExitRefused, "plan", "site", "-i", s.dir)
		require.Contains(t, out, "live migrations to pve")
	})
}

func TestAnEditOfTheFirewallIsUnprovedUnderNftables(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 0)
		defer s.close()
		const allowed = `allow_lost_logins = ["unproved"]`
		edit := func(exit int, path, text string, more ...string) string {
			s.declare(fileTask("fw", "/etc/pve/"+path, "[OPTIONS]\n"+text+"\n", more...))
			return strings.Join(strings.Fields(s.expect(exit, "plan", "site", "-i", s.dir)), " ")
		}
		s.shell(`mkdir -p /etc/pve/firewall; printf '[OPTIONS]\nenable: 1\n' >/etc/pve/firewall/cluster.fw`)
		edit(0, "firewall/cluster.fw", "enable: 1\npolicy_out: ACCEPT")
		require.Contains(t, edit(engine.ExitRefused, "nodes/pve2/host.fw", "nftables: 1"), allowed)

		s.shell(`printf '[OPTIONS]\nnftables: 1\n' >/etc/pve/nodes/pve2/host.fw`)
		require.Contains(t, edit(engine.ExitRefused, "firewall/cluster.fw", "enable: 1\npolicy_out: ACCEPT"), allowed)
		edit(0, "firewall/cluster.fw", "enable: 1\npolicy_out: ACCEPT", allowed)
		edit(engine.ExitRefused, "firewall/cluster.fw", "enable: 1\n[RULES]\nIN DROP -p tcp -dport 22", allowed)
		edit(0, "firewall/cluster.fw", "enable: 0")
		edit(0, "nodes/pve1/host.fw", "nosmurfs: 0")
	})
}
