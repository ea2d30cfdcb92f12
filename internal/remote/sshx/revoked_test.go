package sshx

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/ssh"
)

func TestScenarioHostKeySourcesAgreeWithOpenSSH(t *testing.T) {
	program, s := openSSH(t), newServer(t).serve()
	stranger, _ := newKey(t)
	own, other := publicLine(s.hostKey.PublicKey()), publicLine(stranger.PublicKey())
	name := fmt.Sprintf("[127.0.0.1]:%d ", s.port)
	krl := func(key string) string {
		path := filepath.Join(t.TempDir(), "krl")
		cmd := exec.CommandContext(t.Context(), "ssh-keygen", "-k", "-f", path, "-")
		cmd.Stdin = strings.NewReader("sha256: " + key)
		require.NoError(t, cmd.Run())
		data, err := os.ReadFile(path)
		require.NoError(t, err)
		return string(data)
	}
	const revoke, command = "RevokedHostKeys FILE", "KnownHostsCommand /bin/cat FILE"
	for title, tt := range map[string]struct{ config, file, known, refusal string }{
		"listed":          {revoke, "# old\n" + other + own, name + own, "is revoked"},
		"not listed":      {revoke, other, name + own, ""},
		"new and listed":  {revoke + "\nStrictHostKeyChecking accept-new", own, "", "is revoked"},
		"damaged list":    {revoke, own[:30], name + own, "line 1"},
		"missing list":    {revoke + ".gone", "", name + own, "no such file"},
		"in a KRL":        {revoke, krl(own), name + own, "is revoked"},
		"not in a KRL":    {revoke, krl(other), name + own, ""},
		"damaged KRL":     {revoke, krlMagic + "x", name + own, "ssh-keygen -Q"},
		"printed":         {command, name + own, "", ""},
		"another printed": {command, name + other, "", "is changed"},
		"printed revoked": {command, "@revoked * " + own, name + own, "is revoked"},
		"command fails":   {command + " FILE.gone", name + own, name + own, "exit status 1"},
		"tokens": {
			"KnownHostsCommand /bin/sh FILE %I-%f '%H %t %K'",
			`case $1 in ORDER-NONE) ;; HOSTNAME-` + ssh.FingerprintSHA256(s.hostKey.PublicKey()) + `) echo "$2" ;; *) exit 1 ;; esac`, "", "",
		},
	} {
		t.Run(title, func(t *testing.T) {
			dir := homeWith(t, "", "file", tt.file, "known", tt.known).Home
			cfg := homeWith(t, "GlobalKnownHostsFile /dev/null\nIdentityAgent none\nUserKnownHostsFile "+dir+"/known\n"+strings.ReplaceAll(tt.config, "FILE", dir+"/file"))
			for _, cfg.SSHProgram = range []string{"", program} {
				if tt.refusal == "" {
					connectTo(t, dialer(t, cfg), s.host())
					continue
				}
				e := refusedDial(t, dialer(t, cfg), s.host())
				require.ErrorContains(t, e, tt.refusal)
				require.Equal(t, phaseHostKey, e.Phase)
			}
			args := []string{"-F", cfg.SSHConfigPath, "-oBatchMode=yes", "-oIdentityFile=none", "-oKexAlgorithms=curve25519-sha256", "-p", strconv.Itoa(s.port), "127.0.0.1", "true"}
			out, err := exec.CommandContext(t.Context(), program, args...).CombinedOutput()
			require.Equal(t, tt.refusal == "", err == nil, "ssh: %s", out)
		})
	}
}

func TestPinnedKeyCanBeRevoked(t *testing.T) {
	s := newServer(t).serve()
	h := s.host()
	h.SSH.HostKey = publicLine(s.hostKey.PublicKey())
	for _, cfg := range []Config{homeWith(t, "RevokedHostKeys ~/r", "r", h.SSH.HostKey), homeWith(t, "", "etc/ssh_known_hosts", "@revoked * "+h.SSH.HostKey)} {
		require.ErrorContains(t, refusedDial(t, dialer(t, cfg), h), "is revoked")
	}
}

func TestRevokedAuthorityRevokesItsCertificates(t *testing.T) {
	host, _ := newKey(t)
	authority, _ := newKey(t)
	list := append([]byte("ssh-dss AAAAB3NzaC1kc3M= old\n"), ssh.MarshalAuthorizedKey(authority.PublicKey())...)
	listed, err := listsKey(list, &ssh.Certificate{Key: host.PublicKey(), SignatureKey: authority.PublicKey()})
	require.NoError(t, err)
	require.True(t, listed)
}

func TestLaterKeyExchangeNeedsTheSameKeyAndNoFiles(t *testing.T) {
	host, _ := newKey(t)
	other, _ := newKey(t)
	list := filepath.Join(homeWith(t, "", "r", "").Home, "r")
	verify := (&handshake{ep: endpoint{revokedKeys: []string{list}}}).verifier(t.Context(), &hostKeyCheck{pinned: host.PublicKey()})
	require.NoError(t, verify("", nil, host.PublicKey()))
	require.NoError(t, os.Remove(list))
	require.NoError(t, verify("", nil, host.PublicKey()))
	require.ErrorContains(t, verify("", nil, other.PublicKey()), "changed")
}
