package login

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/interfaces"
	"github.com/pxrun/pxrun/internal/pve/sshd"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/inventory"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestWhichEditsLoseALogin(t *testing.T) {
	for name, c := range map[string]struct{ path, text, lost, why string }{
		"a harmless setting": {sshd.Main, "x11forwarding no", "", ""},
		"a typing mistake":   {sshd.Main, "nonsense", "pxrun nodes", "sshd would reject its configuration"},
		"no root":            {sshd.Main, "permitrootlogin no", "pxrun nodes", "permitrootlogin no"},
		"only pxrun":         {sshd.Main, "allowusers root@198.51.100.7", "nodes", "allowusers"},
		"only the nodes":     {sshd.Main, "allowusers root@192.0.2.0/24", "pxrun", "allowusers"},
		"another group":      {sshd.Main, "allowgroups staff", "pxrun nodes", "allowgroups staff"},
		"another port":       {sshd.Main, "listenaddress 0.0.0.0:2222", "pxrun nodes", "listenaddress"},
		"another key file":   {sshd.Main, "authorizedkeysfile /etc/keys", "pxrun nodes", "not be in /etc/keys"},
		"another key type":   {sshd.Main, "pubkeyacceptedalgorithms rsa-sha2-512", "pxrun nodes", "is ssh-ed25519"},
		"no forwarding":      {sshd.Main, "allowtcpforwarding no", "migration", "live migration to this node would fail"},
		"both keys":          {keysFile, nodeKey + ownKey, "", ""},
		"not pxrun's key":    {keysFile, nodeKey, "pxrun", "would not be in " + keysFile},
		"not the node's key": {keysFile, ownKey, "nodes", "would not be in " + keysFile},
		"a restricted key":   {keysFile, ownKey + "restrict " + nodeKey, "migration", "live migration to this node would fail"},
		"a larger MTU":       {interfaces.Path, uplink + gateway + "\tmtu 9000\n", "", ""},
		"no address":         {interfaces.Path, "iface eth0 inet manual\n", "pxrun nodes", "eth0 would not come up"},
		"no gateway":         {interfaces.Path, uplink, "pxrun", "may need the gateway 192.0.2.1"},
		"a further name":     {hostsFile, "192.0.2.11 pve1.example.com PVE1\n", "", ""},
		"a loopback address": {hostsFile, "127.0.1.1 pve1\n", "pxrun nodes", "give pve1 no address"},
		"a commented name":   {hostsFile, "192.0.2.11 a # pve1\n", "pxrun nodes", "give pve1 no address"},
		"a new hostname":     {hostnameFile, "pve9\n", "pxrun nodes", "give pve9 no address"},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t)
			_, err := n.write(c.path, c.text)
			testkit.Refused(t, err, c.why)
			if c.lost == "" {
				return
			}
			lost := strings.Fields(c.lost)
			var refusal *module.Refusal
			require.ErrorAs(t, err, &refusal)
			assert.Equal(t, override(lost).String(), refusal.Override)

			_, err = n.write(c.path, c.text, lost[1:]...)
			assert.Error(t, err, "with a part of the override")
			_, err = n.write(c.path, c.text, lost...)
			assert.NoError(t, err, "with the override")
			assert.Contains(t, strings.Join(n.target.Warnings(), "\n"), "(allowed by allow_lost_logins)")
		})
	}
}

func TestAJumpHostKeepsForwarding(t *testing.T) {
	n := newNode(t)
	hidden := inventory.Host{Name: "pbs", Address: "203.0.113.5"}
	hidden.SSH.Jump = []string{"pve1"}
	n.target.Whole.Hosts = append(n.target.Whole.Hosts, hidden)
	for path, text := range map[string]string{sshd.Main: "disableforwarding yes", keysFile: "restrict " + ownKey} {
		_, err := n.write(path, text, OfNodes)
		testkit.Refused(t, err, noJump)
	}
}

func TestWhatCannotBeReadIsRefused(t *testing.T) {
	for fact, why := range map[string]string{
		"members": "find the other nodes",
		"links":   "the interfaces of pve1 cannot be read",
	} {
		n := newNode(t)
		n.hangs = fact
		_, err := n.write(interfaces.Path, uplink+gateway)
		testkit.Refused(t, err, why)
	}
}

func TestAnEarlierTaskExcusesOnlyWhatItMayRepair(t *testing.T) {
	for text, why := range map[string]string{"allowgroups staff": "", "permitrootlogin no": "permitrootlogin no"} {
		n := newNode(t)
		n.target.Earlier = []module.Planned{{Module: "command", Effects: traits.Opaque, Change: module.Change{Host: "pve1"}}}
		_, err := n.write(sshd.Main, text)
		testkit.Refused(t, err, why)
	}
}

func TestWhichFilesAreChangedUnderTheGuard(t *testing.T) {
	for path, want := range map[string]bool{
		"/etc/motd":                      false,
		"/etc/sshd":                      false,
		"/etc/sudoers":                   false, // root needs no sudo
		"/etc/pam.d/sshd":                true,
		"/root/.bashrc":                  true,
		"/etc/systemd/system/ssh.socket": true,
		"/srv/revoked":                   true,
		"/srv/ssh-config":                true,
	} {
		n := newNode(t)
		n.OnOutput(testkit.Text(Probe()), "link /root/.ssh/config\nto /srv/ssh-config\nRevokedKeys /srv/revoked\n")
		c, err := n.write(path, "")
		require.NoError(t, err, path)
		assert.Equal(t, want, c.Apply != nil, path)
	}
}

func TestWhichCommandsToUnitsLoseALogin(t *testing.T) {
	for command, why := range map[string]string{
		"enable ssh":               "",
		"stop ssh":                 "logins to the host go through ssh",
		"mask ssh.socket":          "logins to the host go through ssh.socket",
		"disable sshd.service":     "logins to the host go through sshd.service",
		"reload ssh":               "permitrootlogin no",
		"stop networking":          "it brings the network up",
		"restart networking":       "eth0 would not come up",
		"stop pve-cluster.service": "/etc/pve, which contains root's keys",
		"restart pve-cluster":      "",
		"start rescue.target":      "rescue.target would stop sshd",
		"start nftables":           "",
	} {
		t.Run(command, func(t *testing.T) {
			n := newNode(t)
			n.files[sshd.Main] = "permitrootlogin no" // not yet in effect
			n.files[interfaces.Path] = ""
			verb, unit, _ := strings.Cut(command, " ")
			assert.True(t, Concerns(unit))
			testkit.Refused(t, n.guard().Unit(t.Context(), &module.Change{}, verb, unit, true), why)
		})
	}
}

func TestWhichPackagesALoginNeeds(t *testing.T) {
	for _, c := range []struct{ removed, installed, why string }{
		{"htop", "", ""},
		{"openssh-server", "", "pxrun would be unable to log in"},
		{"openssh-client", "", "the other nodes would be unable to log in"},
		{"bash:amd64", "zsh", "apt would remove bash"},
		{"ifupdown2", "", "apt would remove ifupdown2"},
		{"ifupdown2", "ifupdown", ""},
	} {
		err := Packages(t.Context(), newNode(t).target, nil, "remove", []string{c.removed}, strings.Fields(c.installed))
		testkit.Refused(t, err, c.why)
	}
}

func TestAUserKeepsTheGroupThatLetsItIn(t *testing.T) {
	for _, c := range []struct{ user, group, why string }{
		{"root", "ssh", ""},
		{"root", "staff", "allowgroups ssh"},
		{"bob", "staff", ""},
	} {
		n := newNode(t)
		n.files[sshd.Main] = "allowgroups ssh"
		testkit.Refused(t, n.guard().Account(t.Context(), &module.Change{}, c.user, []string{c.group}, nil), c.why)
	}
}

func TestATimeOutIsNotAnEmptyListOfGroups(t *testing.T) {
	for hangs, passes := range map[string]bool{"": true, "groups": false} {
		n := newNode(t)
		n.hangs = hangs
		_, err := n.write(sshd.Main, "denygroups guests")
		require.Equal(t, passes, err == nil, err)
	}
}
