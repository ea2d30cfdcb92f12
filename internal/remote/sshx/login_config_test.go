package sshx

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/ssh"
)

func publicLine(key ssh.PublicKey) string { return string(ssh.MarshalAuthorizedKey(key)) }

func TestIdentityAgentWithAPublicIdentityFile(t *testing.T) {
	socket, key := startAgent(t)
	s := newServer(t)
	s.allow = []ssh.PublicKey{key}
	s.serve()
	connectTo(t, dialer(t, homeWith(t, "IdentityFile ~/k.pub\nIdentitiesOnly yes\nIdentityAgent "+socket, "k.pub", publicLine(key)), s), s.host())

	cfg, h := homeWith(t, "IdentityAgent none", "k.pub", publicLine(key)), s.host()
	cfg.Agent, h.SSH.IdentityFiles = socket, []string{"~/k.pub"}
	require.ErrorContains(t, refusedDial(t, dialer(t, cfg, s), h), "no SSH agent holds its private key")
}

func TestEncryptedKeyDoesNotBlockTheAgent(t *testing.T) {
	socket, key := startAgent(t)
	locked, path := newKey(t)
	s := newServer(t)
	s.allow = []ssh.PublicKey{key, locked.PublicKey()}
	s.serve()
	connectTo(t, dialer(t, homeWith(t, "IdentityAgent "+socket+"\nIdentityFile "+encrypt(t, path, "phrase")), s), s.host())
}

func TestTooManyKeysAreExplained(t *testing.T) {
	s := newServer(t)
	s.allow = []ssh.PublicKey{}
	h := s.serve().host()
	for range 14 { // this server allows twice as many as OpenSSH
		_, path := newKey(t)
		h.SSH.IdentityFiles = append(h.SSH.IdentityFiles, path)
	}
	require.Contains(t, refusedDial(t, dialer(t, Config{}, s), h).Hint, "identity_file")
}

func TestWhereHostKeysAreLookedUp(t *testing.T) {
	s := newServer(t).serve()
	stranger, _ := newKey(t)
	entry := func(name string, key ssh.Signer) string {
		return fmt.Sprintf("[%s]:%d %s", name, s.port, publicLine(key.PublicKey()))
	}
	right := entry("127.0.0.1", s.hostKey)
	for name, tt := range map[string]struct {
		config, user, global string
		siteFile             bool
		refusal              string
	}{
		"known to the machine":         {global: right},
		"revoked by the machine":       {user: right, global: "@revoked " + right, refusal: "revoked"},
		"revoked without the port":     {user: right, global: "@revoked 127.0.0.1 " + publicLine(s.hostKey.PublicKey()), refusal: "revoked"},
		"revoked by name":              {user: right + "@revoked " + entry("pve1", s.hostKey), refusal: "revoked"},
		"site file is not extended":    {siteFile: true, global: right, refusal: "not known"},
		"site file is revoked":         {siteFile: true, user: right, global: "@revoked " + right, refusal: "revoked"},
		"known by name":                {user: entry("pve1", s.hostKey)},
		"known by HostName":            {config: "Host pve1\nHostName pve1.test", user: entry("pve1.test", s.hostKey)},
		"the address has another key":  {user: entry("pve1", s.hostKey) + entry("127.0.0.1", stranger), refusal: "changed"},
		"a namesake has another key":   {user: entry("pve1", stranger), refusal: "not known"},
		"no advice to write /dev/null": {config: "UserKnownHostsFile /dev/null", refusal: `host_key = "ssh-ed25519 `},
	} {
		t.Run(name, func(t *testing.T) {
			d, h := dialer(t, homeWith(t, tt.config, ".ssh/known_hosts", tt.user, "etc/ssh_known_hosts", tt.global)), s.host()
			if tt.siteFile {
				h.SSH.KnownHosts = []string{"~/.ssh/known_hosts"}
			}
			if tt.refusal == "" {
				connectTo(t, d, h)
				return
			}
			e := refusedDial(t, d, h)
			require.Contains(t, e.Error()+e.Hint, tt.refusal)
		})
	}
}

func TestProxyJumpTriesTheLocalUserFirst(t *testing.T) {
	for _, account := range []string{localAccount().name, "me"} {
		gate, s := newServer(t), newServer(t).serve()
		gate.onlyUser = account
		gate.serve()
		connectTo(t, dialer(t, homeWith(t, "Host pve1\nProxyJump "+gate.addr), gate, s), s.host())
		require.Equal(t, account == "me", gate.refused.Load() > 0)
	}
}

func TestProxyCommandCarriesTheConnectionAndEndsWithIt(t *testing.T) {
	gate, s := newServer(t).serve(), newServer(t).serve()
	relay := fmt.Sprintf(`echo $$ >"$HOME/pid"; exec %s -F none -o IdentityFile=none -o UserKnownHostsFile=%s -p %d -W "$1" 127.0.0.1`,
		quote(openSSH(t)), knownHostsFile(t, gate), gate.port)
	cfg := homeWith(t, "ProxyCommand sh ~/relay %h:%p", "relay", relay)
	c := connectTo(t, dialer(t, cfg, s), s.host())
	text, err := os.ReadFile(filepath.Join(cfg.Home, "pid"))
	require.NoError(t, err)
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	require.NoError(t, err)

	require.NoError(t, syscall.Kill(pid, syscall.SIGINT))
	require.NoError(t, syscall.Kill(pid, syscall.SIGHUP))
	r, err := c.Run(t.Context(), transport.Command{Script: "echo through", Mutates: true})
	require.NoError(t, err)
	require.Equal(t, "through", r.Out())
	require.EqualValues(t, 1, gate.connections.Load(), "the terminal's signals do not end the proxy")

	require.NoError(t, c.Close())
	require.ErrorIs(t, syscall.Kill(pid, 0), syscall.ESRCH)
}

func TestProxyCommandThatFails(t *testing.T) {
	s := newServer(t).serve()
	h := s.host()
	e := refusedDial(t, dialer(t, homeWith(t, `ProxyCommand sh -c 'echo token expired >&2; exit 3'`), s), h)
	require.ErrorContains(t, e, "exit status 3: token expired")
	require.False(t, isRefusal(e), "a host that reboots behind a proxy is polled without the pauses of refused logins")

	h.SSH.ConnectTimeout = 50 * time.Millisecond
	require.ErrorIs(t, refusedDial(t, dialer(t, homeWith(t, "ProxyCommand sleep 600"), s), h), errSlow)
	require.Zero(t, s.connections.Load())
}

func TestProxyCommandDoesNotBypassAGivenNetwork(t *testing.T) {
	s := newServer(t).serve()
	cfg := homeWith(t, "ProxyCommand false")
	cfg.DialContext = (&net.Dialer{}).DialContext
	connectTo(t, dialer(t, cfg, s), s.host())
}
