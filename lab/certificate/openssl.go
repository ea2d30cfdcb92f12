package certificate

import (
	"context"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"net"
	"net/netip"
	"slices"

	"github.com/pxrun/pxrun/lab/machine"
)

// openssl adds "s_client -connect", for the node's own ports, and "pkey -pubout" to the machine's program.
func openssl(dial func(netip.Addr, int) (net.Conn, error)) machine.Program {
	return func(ctx context.Context, p *machine.Proc) int {
		args := p.Args()
		after := func(option string) string {
			if i := slices.Index(args, option); i >= 0 && i+1 < len(args) {
				return args[i+1]
			}
			return "-"
		}
		switch {
		case slices.Index(args, "pkey") == 0 && slices.Contains(args, "-pubout"):
			return printPublicKey(p, after("-in"))
		case slices.Index(args, "s_client") != 0:
			return machine.OpenSSL(ctx, p)
		}
		at, err := netip.ParseAddrPort(after("-connect"))
		if err != nil || !at.Addr().IsLoopback() && !p.Machine.Owns(at.Addr()) {
			return p.Fail(1, "s_client is only simulated for the node's own addresses")
		}
		raw, err := dial(at.Addr(), int(at.Port()))
		if err != nil {
			return p.Fail(1, "connect:errno=111")
		}
		defer func() { _ = raw.Close() }()
		conn := tls.Client(raw, &tls.Config{
			InsecureSkipVerify: true, //nolint:gosec // s_client goes on after any certificate
			// A curve that the server must ask for would make both sides write at once, and the lab's pipe has no buffer.
			CurvePreferences: []tls.CurveID{tls.X25519},
		})
		if err := conn.HandshakeContext(ctx); err != nil {
			return p.Fail(1, "no peer certificate available")
		}
		for i, cert := range conn.ConnectionState().PeerCertificates {
			if i == 0 || slices.Contains(args, "-showcerts") {
				p.Printf(" %d s:%s\n   i:%s\n%s", i, cert.Subject, cert.Issuer, encode("CERTIFICATE", cert.Raw))
			}
		}
		return 0
	}
}

func printPublicKey(p *machine.Proc, file string) int {
	text, _ := p.ReadInput(file) // a missing file has no key either
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		var key any
		switch block.Type {
		case "RSA PRIVATE KEY":
			if rsa, err := x509.ParsePKCS1PrivateKey(block.Bytes); err == nil {
				key = rsa
			}
		case "EC PRIVATE KEY":
			if ec, err := x509.ParseECPrivateKey(block.Bytes); err == nil {
				key = ec
			}
		default:
			key, _ = x509.ParsePKCS8PrivateKey(block.Bytes)
		}
		if signer, ok := key.(crypto.Signer); ok {
			der, _ := x509.MarshalPKIXPublicKey(signer.Public()) // it takes every key that was parsed
			p.Printf("%s", encode("PUBLIC KEY", der))
			return 0
		}
	}
	return p.Fail(1, "Could not find private key of key from %s", file)
}

func encode(label string, der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: label, Bytes: der})
}
