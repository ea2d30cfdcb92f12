package sshx

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gofrs/flock"
	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/pxrun/pxrun/inventory"
	"github.com/skeema/knownhosts"
	"golang.org/x/crypto/ssh"
)

// HostKeyError is a host whose key cannot be trusted.
type HostKeyError struct {
	// Problem is "unknown", "changed", "revoked" or "not as pinned".
	Problem string
	// Kind and Fingerprint are those of the key that the host showed.
	Kind, Fingerprint string
	// Known says what was expected and where that is written.
	Known []KnownHostKey
}

// KnownHostKey is a key that was trusted before.
type KnownHostKey struct {
	Kind, Fingerprint string
	// Place is "file:line", or the inventory.
	Place string
}

// Error names both keys and where the trusted one is written.
func (e *HostKeyError) Error() string {
	shown := e.Kind + " " + e.Fingerprint
	if e.Problem == "unknown" {
		return "the host key is not known: the host shows " + shown
	}
	text := "the host key is " + e.Problem + ": the host shows " + shown
	for _, k := range e.Known {
		text += fmt.Sprintf("; expected %s %s (%s)", k.Kind, k.Fingerprint, k.Place)
	}
	return text
}

// hostKeyCheck decides about the key of one endpoint.
type hostKeyCheck struct {
	ep        endpoint
	name      string // "host:port" as known_hosts is asked
	known     known
	otherName string // "host:port" of the host's name, whose keys count if its address has none
	files     []hostLine
	other     known
	pinned    ssh.PublicKey
	accept    func(name string, key ssh.PublicKey) error // writes a new key down; nil under strict
	shown     ssh.PublicKey                              // for the hint
}

// hostKeys prepares the check of an endpoint's host key.
func (d *Dialer) hostKeys(ep endpoint) (*hostKeyCheck, error) {
	c := &hostKeyCheck{ep: ep, name: ep.target()}
	if ep.keyName != "" {
		c.name = net.JoinHostPort(ep.keyName, "22")
	}
	if ep.pinned != "" {
		key, _, _, _, err := ssh.ParseAuthorizedKey([]byte(ep.pinned))
		if err != nil {
			return nil, fmt.Errorf("host_key %q is not a valid public key: %w", ep.pinned, err)
		}
		c.pinned = key
	}
	lines, err := d.known.lines(append(append([]string{}, d.cfg.ExtraKnownHosts...), ep.knownHosts...))
	if err != nil && c.pinned == nil {
		return nil, err
	}
	if ep.keyName == "" && ep.namedHost != "" && !strings.EqualFold(ep.namedHost, ep.address) {
		// "ssh pve1" records the key under that name only, while the site gives an address.
		c.otherName = net.JoinHostPort(ep.namedHost, strconv.Itoa(ep.port))
	}
	c.files = append(lines, d.globalLines(ep)...)
	c.lookUp(nil)
	if ep.policy == inventory.HostKeysAcceptNew && len(ep.knownHosts) > 0 {
		file := ep.knownHosts[0]
		c.accept = func(name string, key ssh.PublicKey) error { return d.accept(file, name, key) }
	}
	return c, nil
}

// lookUp finds the host in the files and in the output of KnownHostsCommand.
func (c *hostKeyCheck) lookUp(printed []hostLine) {
	lines := append(slices.Clip(c.files), c.ep.admitted(printed)...)
	if c.pinned != nil {
		lines = revocations(lines)
	}
	c.known = find(lines, c.name)
	if c.otherName == "" {
		return
	}
	if len(c.known.keys) > 0 {
		lines = revocations(lines)
	}
	c.other = find(lines, c.otherName)
	c.known.portless = slices.Concat(c.known.portless, c.other.keys, c.other.portless)
	c.known.revoked = append(c.known.revoked, c.other.revoked...)
}

// admitted are those of the lines from outside the site that count.
func (ep endpoint) admitted(lines []hostLine) []hostLine {
	if ep.ownTrust {
		return revocations(lines)
	}
	return lines
}

// globalLines reads the machine's files of known hosts. As in ssh, one that cannot be read is skipped: on a Proxmox VE node
// it may be a link into /etc/pve/priv.
func (d *Dialer) globalLines(ep endpoint) []hostLine {
	var all []hostLine
	for _, path := range ep.globalHosts {
		lines, err := d.known.lines([]string{path})
		if err != nil {
			d.note(fmt.Sprintf("known hosts skipped: %v", err))
		}
		all = append(all, lines...)
	}
	return ep.admitted(all)
}

// algorithms lists the host key algorithms in the order of preference.
func (c *hostKeyCheck) algorithms() []string {
	if c.pinned != nil {
		return algorithmsOf(c.pinned.Type())
	}
	both := c.known
	both.authorities = slices.Concat(both.authorities, c.other.authorities)
	return both.algorithms()
}

// check is the callback of the handshake. The server has proved by then that it holds the key.
func (c *hostKeyCheck) check(_ string, remote net.Addr, key ssh.PublicKey) error {
	plain := plainKey(key)
	cert, certified := key.(*ssh.Certificate)
	c.shown = plain
	switch {
	case has(c.known.revoked, plain) || certified && has(c.known.revoked, cert.SignatureKey):
		return c.refuse("revoked", plain, places(c.known.revoked))
	case c.pinned != nil:
		if string(c.pinned.Marshal()) == string(plain.Marshal()) {
			return nil
		}
		return c.refuse("not as pinned", plain, []KnownHostKey{{c.pinned.Type(), ssh.FingerprintSHA256(c.pinned), "host_key in the inventory"}})
	case has(c.known.keys, plain) || has(c.known.portless, plain):
		return nil
	case certified && checkCertificate(c.otherName, c.other, remote, cert) == nil:
		return nil
	case certified && has(c.known.authorities, cert.SignatureKey):
		return checkCertificate(c.name, c.known, remote, cert)
	case len(c.known.keys) > 0:
		return c.refuse("changed", plain, places(c.known.keys))
	case c.accept != nil:
		return c.accept(c.name, plain)
	default:
		return c.refuse("unknown", plain, nil)
	}
}

// plainKey is a key without its certificate.
func plainKey(key ssh.PublicKey) ssh.PublicKey {
	if cert, ok := key.(*ssh.Certificate); ok {
		return cert.Key
	}
	return key
}

var errHostCertificate = errors.New("the host's certificate is not valid")

// checkCertificate lets x/crypto judge validity and principals of a certificate from a known authority.
func checkCertificate(name string, k known, remote net.Addr, cert *ssh.Certificate) error {
	checker := ssh.CertChecker{IsHostAuthority: func(authority ssh.PublicKey, _ string) bool { return has(k.authorities, authority) }}
	if err := checker.CheckHostKey(name, remote, namedIfUnnamed(cert, name)); err != nil {
		return fmt.Errorf("%w: %w", errHostCertificate, err)
	}
	return nil
}

func (c *hostKeyCheck) refuse(problem string, key ssh.PublicKey, known []KnownHostKey) error {
	return &HostKeyError{Problem: problem, Kind: key.Type(), Fingerprint: ssh.FingerprintSHA256(key), Known: known}
}

func places(keys []knownKey) []KnownHostKey {
	var list []KnownHostKey
	for _, k := range keys {
		list = append(list, KnownHostKey{k.kind, ssh.FingerprintSHA256(k.public), fmt.Sprintf("%s:%d", k.file, k.number)})
	}
	return list
}

// hint says what to do about a refused key.
func (c *hostKeyCheck) hint(e *HostKeyError) string {
	switch e.Problem {
	case "unknown":
		file := "~/.ssh/known_hosts"
		if len(c.ep.knownHosts) > 0 {
			file = c.ep.knownHosts[0]
		}
		remedy := fmt.Sprintf("accept it: echo %s >> %s", quote(knownhosts.Line([]string{c.name}, c.shown)), quote(file))
		if file == os.DevNull {
			remedy = fmt.Sprintf("pin the key in the host's block, because the known_hosts file is set to %s: host_key = %q",
				file, strings.TrimSpace(string(ssh.MarshalAuthorizedKey(c.shown))))
		}
		return fmt.Sprintf("compare the fingerprint with the output of `ssh-keygen -lf /etc/ssh/ssh_host_%s_key.pub` on the host's console; if it is the same, %s",
			keyFileWord(e.Kind), remedy)
	case "changed":
		name := knownhosts.Normalize(c.name)
		file, _, _ := strings.Cut(e.Known[0].Place, ":")
		if file == commandSource {
			return "either the host was reinstalled or the connection is intercepted. If the host was reinstalled, update the key that KnownHostsCommand returns"
		}
		return fmt.Sprintf("either the host was reinstalled or the connection is intercepted. "+
			"If you have verified that the host was reinstalled, remove the old key: ssh-keygen -f %s -R %s", quote(file), quote(name))
	case "revoked":
		return "the key must not be used any more: generate new host keys on the host (ssh-keygen -A after removing the old ones)"
	default:
		return "correct host_key in the inventory if the host was reinstalled"
	}
}

// keyFileWord is the word in the name of the server's key file.
func keyFileWord(kind string) string {
	switch {
	case strings.HasPrefix(kind, "ecdsa"):
		return "ecdsa"
	case kind == ssh.KeyAlgoRSA:
		return "rsa"
	default:
		return "ed25519"
	}
}

// lockPatience is how long another process may hold the file of known hosts.
const lockPatience = 5 * time.Second

// accept writes a new host's key down. The file is locked and read again first, so that two runs that meet the host at
// the same moment do not trust two keys.
func (d *Dialer) accept(file, name string, key ssh.PublicKey) error {
	d.accepting.Lock()
	defer d.accepting.Unlock()
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return fmt.Errorf("cannot save the host key: %w", err)
	}
	lock := flock.New(file, flock.SetFlag(os.O_CREATE|os.O_RDWR), flock.SetPermissions(0o600))
	within, done := context.WithTimeout(d.ctx, lockPatience)
	defer done()
	if _, err := lock.TryLockContext(within, 10*time.Millisecond); err != nil {
		return fmt.Errorf("cannot save the host key: lock %s: %w", file, err)
	}
	defer func() { _ = lock.Unlock() }()
	data, err := os.ReadFile(file)
	if err != nil {
		return fmt.Errorf("cannot save the host key: %w", err)
	}
	if text, err := input.Decode(data); err != nil || !bytes.HasSuffix(data, text) { // A line in UTF-8 would damage a file in UTF-16.
		return fmt.Errorf("cannot save the host key: %s is not UTF-8; save the file as UTF-8", file)
	}
	now := find(parseKnownHosts(file, input.Normalize(data)), name)
	if has(now.keys, key) {
		return nil
	}
	if len(now.keys) > 0 {
		return &HostKeyError{Problem: "changed", Kind: key.Type(), Fingerprint: ssh.FingerprintSHA256(key), Known: places(now.keys)}
	}
	line := knownhosts.Line([]string{name}, key) + "\n"
	if len(data) > 0 && data[len(data)-1] != '\n' {
		line = "\n" + line
	}
	out, err := os.OpenFile(file, os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return fmt.Errorf("cannot save the host key: %w", err)
	}
	_, err = out.WriteString(line) // one write: a reader sees the whole line or none
	if closing := out.Close(); err == nil {
		err = closing
	}
	if err != nil {
		return fmt.Errorf("cannot save the host key: %w", err)
	}
	d.known.forget(file)
	d.note(fmt.Sprintf("%s: new host key %s %s written to %s", name, key.Type(), ssh.FingerprintSHA256(key), file))
	return nil
}
