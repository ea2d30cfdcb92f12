package sshd_test

import (
	"net/netip"
	"testing"

	"github.com/pxrun/pxrun/internal/pve/sshd"
	"github.com/stretchr/testify/require"
)

func TestAMatchEndsWithItsFile(t *testing.T) {
	flat := sshd.Flatten(map[string]string{
		sshd.Main:                            "include = \"sshd_config.d/*.conf\" # all\nPort 22\nMatch User ann\nInclude /srv/ann\nBanner none",
		"/etc/ssh/sshd_config.d/b.conf":      "X11Forwarding no\n",
		"/etc/ssh/sshd_config.d/a.conf":      "UseDNS no\nMatch Group sftp\n\tForceCommand internal-sftp\n",
		"/etc/ssh/sshd_config.d/.c.conf":     "Port 1\n",
		"/etc/ssh/sshd_config.d/d.conf.save": "Port 2\n",
		"/srv/ann":                           "PermitTTY no\nMatch Address 10.0.0.0/8\nPermitTTY yes\n",
	})
	require.Equal(t, "UseDNS no\nX11Forwarding no\nPort 22\nMatch Group sftp\n\tForceCommand internal-sftp\n"+
		"Match User ann\nPermitTTY no\nBanner none\nMatch \"User\" \"ann\" \"Address\" \"10.0.0.0/8\"\nPermitTTY yes\n", flat.String())
	require.Equal(t, "/etc/ssh/sshd_config.d/b.conf line 1: bad", flat.Place("/dev/stdin: line 2: bad"))
}

func TestSettingsThatKeepALoginOut(t *testing.T) {
	root := sshd.Login{User: sshd.User{Name: "root", UID: "0", Groups: []string{"root", "adm"}}, From: netip.MustParseAddr("10.0.0.5")}
	byPassword, ann := root, root
	byPassword.ByPassword, ann.User = true, sshd.User{Name: "ann", UID: "1000"}
	for _, c := range []struct {
		settings string
		login    sshd.Login
		out      bool
	}{
		{"permitrootlogin no", root, true},
		{"permitrootlogin no", ann, false},
		{"permitrootlogin without-password", root, false},
		{"permitrootlogin without-password", byPassword, true},
		{"passwordauthentication no", root, false},
		{"passwordauthentication no", byPassword, true},
		{"passwordauthentication no\nkbdinteractiveauthentication yes", byPassword, false},
		{"authenticationmethods password", root, true},
		{"authenticationmethods publickey,password", root, true},
		{"authenticationmethods publickey,password publickey", root, false},
		{"allowusers ann\nallowusers r??t", root, false},
		{"allowusers root@10.0.0.0/29", root, false},
		{"allowusers root@10.0.0.*,!10.0.0.5", root, true},
		{"allowusers root@*.example.org\nusedns yes", root, false},
		{"denyusers *@10.1.*", root, false},
		{"denyusers *", ann, true},
		{"allowgroups ad*", root, false},
		{"allowgroups adm\ndenygroups root", root, true},
		{"forcecommand internal-sftp", root, true},
	} {
		s := sshd.ParseSettings(c.settings)
		require.Equal(t, c.out, s.Against(c.login)+s.AgainstGroups(c.login.User) != "", "%s for %s", c.settings, c.login.Name)
	}
}

func TestAnAddressNeedsAListenerOfItsFamilyAndPort(t *testing.T) {
	to := netip.MustParseAddrPort("10.0.0.1:22")
	for listen, deaf := range map[string]bool{
		"0.0.0.0:22": false, "10.0.0.1:22": false, "[::]:22": true, "0.0.0.0:2222": true, "10.0.0.2:22": true,
	} {
		require.Equal(t, deaf, sshd.ParseSettings("listenaddress "+listen).AgainstAddress(to) != "", listen)
	}
}

func FuzzFlatten(f *testing.F) {
	f.Add("Include /etc/ssh/sshd_config\nMatch all\n")
	f.Add("Include \"\" [ /\nMatch\n")
	f.Fuzz(func(t *testing.T, text string) {
		flat := sshd.Flatten(map[string]string{sshd.Main: text})
		require.NotContains(t, flat.Place("/dev/stdin line 99999999"), sshd.Main)
	})
}
