package api

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// renewAfter is half the life of a ticket.
const renewAfter = time.Hour

// session is what root on the node has handed out. It exists in memory only, and is not changed.
type session struct {
	ticket, csrf secret.String
	certificates [][]byte // DER
	made         time.Time
}

// ticketScript prints a ticket and its CSRF token. PVE::AccessControl takes ten times as long to load as PVE::Ticket,
// so it is only asked when the key is missing or a day old, and must be replaced.
const ticketScript = `my ($key, $www) = map { local $/; open(my $f, "<", "/etc/pve/$_"); scalar <$f> }
	qw(priv/authkey.key pve-www.key);
if ($key && $www && -M "/etc/pve/authkey.pub" < 1) {
	print PVE::Ticket::assemble_rsa_ticket(Crypt::OpenSSL::RSA->new_private_key($key), "PVE", q(root@pam)), "\n",
		PVE::Ticket::assemble_csrf_prevention_token(Digest::SHA::hmac_sha256_base64($www), q(root@pam));
} else {
	require PVE::AccessControl; PVE::Cluster::cfs_update();
	print PVE::AccessControl::assemble_ticket(q(root@pam)), "\n",
		PVE::AccessControl::assemble_csrf_prevention_token(q(root@pam));
}`

// loginCommands print a ticket with its CSRF token, and the node's certificates. pveproxy goes on serving the second
// until it is restarted after the first was installed.
var loginCommands = []transport.Command{
	{Argv: []string{"perl", "-MPVE::Ticket", "-e", ticketScript}},
	{Argv: []string{"cat", "/etc/pve/local/pveproxy-ssl.pem"}},
	{Argv: []string{"cat", "/etc/pve/local/pve-ssl.pem"}},
}

// login returns the session, and makes a new one if it is old or the outdated one. Callers share one attempt.
func (p *proxy) login(ctx context.Context, outdated *session) (*session, error) {
	select {
	case p.logging <- struct{}{}:
		defer func() { <-p.logging }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if err := p.recentFailure(); err != nil {
		return nil, err
	}
	if s := p.session; s != nil && s != outdated && time.Since(s.made) < renewAfter {
		return s, nil
	}
	var err error
	if p.session, err = p.newSession(ctx); err != nil {
		return nil, p.fail(ctx, err)
	}
	return p.session, nil
}

func (p *proxy) newSession(ctx context.Context) (*session, error) {
	probe, err := p.dial(ctx) // make no ticket that cannot be used
	if err != nil {
		return nil, err
	}
	_ = probe.Close()
	results, err := p.conn.Batch(ctx, loginCommands)
	if err != nil {
		return nil, fmt.Errorf("cannot create an API ticket: %w", err)
	}
	lines := strings.Fields(string(results[0].Stdout))
	if results[0].Exit != 0 || len(lines) != 2 {
		why, _, _ := strings.Cut(string(results[0].Stderr), "\n") // never standard output
		return nil, fmt.Errorf("cannot create an API ticket (requires root): exit %d: %s", results[0].Exit, why)
	}
	s := &session{ticket: secret.New(lines[0]), csrf: secret.New(lines[1]), made: time.Now()}
	for _, r := range results[1:] {
		for block, rest := pem.Decode(r.Stdout); block != nil; block, rest = pem.Decode(rest) {
			if block.Type == "CERTIFICATE" {
				s.certificates = append(s.certificates, block.Bytes)
				break // the others are its issuers
			}
		}
	}
	return s, nil
}

var errCertificate = errors.New("127.0.0.1:8006 presents a certificate that is not in /etc/pve/local: restart pveproxy")

// verify keeps the ticket from another program that listens on the port, which any user of the node could start.
func (s *session) verify(state tls.ConnectionState) error {
	shown := func(der []byte) bool { return bytes.Equal(der, state.PeerCertificates[0].Raw) }
	if len(state.PeerCertificates) == 0 || !slices.ContainsFunc(s.certificates, shown) {
		return errCertificate
	}
	return nil
}
