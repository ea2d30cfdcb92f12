package sshx

import (
	"net"

	"golang.org/x/crypto/ssh"
)

// namedIfUnnamed lets a certificate without principals hold for every host of its authority, as the OpenSSH of Proxmox
// VE does. x/crypto refuses those, so it gets a copy with the host's name, whose signature is checked on the original.
func namedIfUnnamed(cert *ssh.Certificate, address string) *ssh.Certificate {
	host, _, err := net.SplitHostPort(address)
	if err != nil || len(cert.ValidPrincipals) > 0 {
		return cert
	}
	named := *cert
	named.ValidPrincipals = []string{host}
	named.SignatureKey = authorityOf{cert.SignatureKey, signedPart(*cert)}
	return &named
}

func signedPart(cert ssh.Certificate) []byte {
	const emptySignature = 4
	cert.Signature = nil
	whole := cert.Marshal()
	return whole[:len(whole)-emptySignature]
}

type authorityOf struct {
	ssh.PublicKey
	signed []byte
}

// Verify checks the signature of the original certificate.
func (a authorityOf) Verify(_ []byte, signature *ssh.Signature) error {
	return a.PublicKey.Verify(a.signed, signature)
}
