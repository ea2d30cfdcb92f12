package sshx

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/ssh"
)

func TestTheEnvironmentIsInNoArgumentList(t *testing.T) {
	const value = "\ntok-4711 it's \\n $HOME\n\n"
	s := sudoServer(t, "ask")
	for _, become := range []inventory.Become{{}, {Method: "sudo", Password: secret.New("sesame")}} {
		h := s.host()
		h.SSH.Become = become
		c := connectTo(t, dialer(t, Config{}, s), h)
		for _, input := range []string{"", "a\x00b\n", strings.Repeat("line\n", inlineStdin/4)} {
			r := run(t, c, transport.Command{Script: `printf %s "$TOKEN"; cat`, Env: map[string]string{"TOKEN": value}, Stdin: []byte(input), Own: true})
			require.Equal(t, value+input, string(r.Stdout))
		}
	}
	require.NotContains(t, strings.Join(s.execs, "\n"), "tok-4711")
}

func TestAWrongSudoPasswordIsTriedOnce(t *testing.T) {
	s := sudoServer(t, "ask")
	h := s.host()
	h.SSH.Become = inventory.Become{Method: "sudo", Password: secret.New("guess")}
	d := dialer(t, Config{}, s)
	conns := []transport.Conn{connectTo(t, d, h), connectTo(t, d, h)}
	var group sync.WaitGroup
	errs := make([]error, 6)
	for i := range errs {
		group.Go(func() { _, errs[i] = conns[i%2].Run(t.Context(), transport.Command{Argv: []string{"id"}, Own: i < 2}) })
	}
	group.Wait()
	for _, err := range errs {
		require.ErrorContains(t, err, "sudo refused: Sorry, try again.")
	}
	require.Len(t, s.execs, 1)
}

func TestANewFileWithASecretIsPrivate(t *testing.T) {
	s := newServer(t)
	s.login = "umask 022;"
	c := connectTo(t, dialer(t, Config{}, s.serve()), s.host())
	path := filepath.Join(t.TempDir(), "token")
	require.NoError(t, c.Put(t.Context(), transport.File{Path: path, Content: strings.NewReader("x"), Secret: true}))
	info, err := os.Stat(path)
	require.NoError(t, err)
	require.Equal(t, os.FileMode(0o600), info.Mode())
}

func TestALoginThatStartsZshStillRunsCommandsInSh(t *testing.T) {
	if _, err := exec.LookPath("zsh"); err != nil {
		t.Skip(err)
	}
	s := newServer(t)
	s.login = "exec zsh -f;"
	c := connectTo(t, dialer(t, Config{}, s.serve()), s.host())
	require.Equal(t, "a\nb", run(t, c, transport.Command{Script: `l="a b"; for i in $l; do echo $i; done`}).Out())
	_, err := c.Run(t.Context(), transport.Command{Argv: []string{"cat"}, Stdin: []byte("true\n"), Own: true})
	require.ErrorContains(t, err, "the login starts zsh")
}

func TestAKeyThatOthersCanReadIsReported(t *testing.T) {
	var notes []string
	d := New(Config{Note: func(text string) { notes = append(notes, text) }})
	defer d.Close()
	path := filepath.Join(t.TempDir(), "key")
	require.NoError(t, os.WriteFile(path, nil, 0o600))
	d.warnIfExposed(path)
	require.Empty(t, notes)
	require.NoError(t, os.Chmod(path, 0o644))
	d.warnIfExposed(path)
	require.Len(t, notes, 1)
	require.Contains(t, notes[0], "chmod 600")
}

func TestAPuTTYKeyIsNamed(t *testing.T) {
	path := filepath.Join(t.TempDir(), "key")
	require.NoError(t, os.WriteFile(path, []byte("PuTTY-User-Key-File-3: ssh-ed25519\n"), 0o600))
	_, err := new(keyring).load(path)
	require.ErrorContains(t, err, "puttygen")
}

func TestALongLineIsSplitBetweenWords(t *testing.T) {
	var last string
	s := lineSplitter{emit: func(line string) { last = line }}
	s.write(append(bytes.Repeat([]byte("x"), transport.MaxLine-5), " hunter2!"...))
	s.flush()
	require.Equal(t, "hunter2!", last)
}

func TestAnExpiredCertificateDoesNotHideAKnownKey(t *testing.T) {
	authority, _ := newKey(t)
	s := newServer(t)
	cert := &ssh.Certificate{Key: s.hostKey.PublicKey(), CertType: ssh.HostCert, ValidBefore: 1}
	cert.ValidPrincipals = []string{"127.0.0.1"}
	require.NoError(t, cert.SignCert(zeroes{}, authority))
	var err error
	s.hostKey, err = ssh.NewCertSigner(cert, s.hostKey)
	require.NoError(t, err)
	s.serve()
	knowing := func(more string) *Dialer {
		path := filepath.Join(t.TempDir(), "known_hosts")
		require.NoError(t, os.WriteFile(path, []byte("@cert-authority * "+string(ssh.MarshalAuthorizedKey(authority.PublicKey()))+more), 0o600))
		d := New(Config{ExtraKnownHosts: []string{path}})
		t.Cleanup(d.Close)
		return d
	}
	require.Contains(t, transport.Explain(refusedDial(t, knowing(""), s.host())), "renew the certificate")
	connectTo(t, knowing("* "+string(ssh.MarshalAuthorizedKey(cert.Key))), s.host())
}

// The error is the one that x/crypto returns for sshd with UsePAM no.
func TestAPasswordRefusedWithoutPAMIsARefusedLogin(t *testing.T) {
	h := &handshake{ep: endpoint{user: "root", password: secret.New("guess")}}
	h.trusted.Store(true)
	err := h.explain(t.Context(), errors.New("ssh: handshake failed: ssh: unexpected message type 51 (expected 60)"), nil, &login{handshake: h})
	require.ErrorContains(t, err, "login as root refused; offered: a password")
}
