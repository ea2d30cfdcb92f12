package sshx

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/pxrun/pxrun/internal/base/lists"
	"golang.org/x/crypto/ssh"
)

// krlMagic begins OpenSSH's binary key revocation list.
const krlMagic = "SSHKRL\n\x00"

// revocations are the @revoked lines of known hosts.
func revocations(lines []hostLine) []hostLine {
	return lists.Filter(lines, func(l hostLine) bool { return l.marker == markerRevoked })
}

// checkRevocation refuses a key that RevokedHostKeys lists. The file is read for each login, so a long run sees new entries.
func (h *handshake) checkRevocation(ctx context.Context, keys *hostKeyCheck, key ssh.PublicKey) error {
	for _, path := range h.ep.revokedKeys {
		revoked, err := h.revokedBy(ctx, path, key)
		if err != nil {
			return &keySourceError{fmt.Errorf("RevokedHostKeys %s: %w", path, err)}
		}
		if plain := plainKey(key); revoked {
			return keys.refuse("revoked", plain, []KnownHostKey{{plain.Type(), ssh.FingerprintSHA256(plain), path}})
		}
	}
	return nil
}

func (h *handshake) revokedBy(ctx context.Context, path string, key ssh.PublicKey) (bool, error) {
	data, err := input.Load(path, input.Foreign)
	if err != nil {
		return false, err
	}
	if !bytes.HasPrefix(data, []byte(krlMagic)) {
		return listsKey(data, key)
	}
	defer h.pause()()
	return h.dialer.client.queryKRL(ctx, path, key)
}

// listsKey reports whether a list of public keys has a key, or the authority that signed it.
func listsKey(list []byte, key ssh.PublicKey) (bool, error) {
	cert, certified := key.(*ssh.Certificate)
	for i, line := range bytes.Split(list, []byte("\n")) {
		if line = bytes.TrimSpace(line); len(line) == 0 || line[0] == '#' {
			continue
		}
		if bytes.HasPrefix(line, []byte("ssh-dss")) { // x/crypto neither reads nor accepts such a key
			continue
		}
		listed, _, _, _, err := ssh.ParseAuthorizedKey(line)
		if err != nil {
			return false, fmt.Errorf("line %d: %w", i+1, err)
		}
		if blob := plainKey(listed).Marshal(); bytes.Equal(blob, plainKey(key).Marshal()) || certified && bytes.Equal(blob, cert.SignatureKey.Marshal()) {
			return true, nil
		}
	}
	return false, nil
}

// queryKRL asks ssh-keygen, which knows all the ways in which a KRL can name a key or a certificate.
func (c *clientConfig) queryKRL(ctx context.Context, krl string, key ssh.PublicKey) (bool, error) {
	path, err := writeTemporary(ssh.MarshalAuthorizedKey(key))
	if err != nil {
		return false, err
	}
	defer func() { _ = os.Remove(path) }()
	out, err := c.run(ctx, "ssh-keygen", "-Q", "-f", krl, path)
	switch {
	case strings.HasSuffix(out, ": REVOKED\n"):
		return true, nil
	case err != nil:
		return false, fmt.Errorf("ssh-keygen -Q: %w", err)
	case !strings.HasSuffix(out, ": ok\n"):
		return false, errors.New("ssh-keygen -Q returned no result")
	}
	return false, nil
}
