// Package sshkey reads the public keys that a node keeps in its files.
package sshkey

import (
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
)

// Key is a line of authorized_keys.
type Key struct{ Options, Fingerprint, Comment string }

var keyLine = lazy.Compile(`^(?:((?:[^\s"#]|"(?:[^"\\\n]|\\.)*")+)[ \t]+)??((?:ssh|ecdsa|sk|rsa|webauthn)-\S+)[ \t]+(\S+)(?:[ \t]+(.*))?$`)

// signatures are the names that sshd takes in place of a key's type.
var signatures = map[string]string{
	"rsa-sha2-256": "ssh-rsa", "rsa-sha2-512": "ssh-rsa",
	"webauthn-sk-ecdsa-sha2-nistp256@openssh.com": "sk-ecdsa-sha2-nistp256@openssh.com",
}

// Parse reads a line of authorized_keys or of a public key file.
func Parse(line string) (Key, bool) {
	m := keyLine.FindStringSubmatch(strings.TrimSpace(line))
	if m == nil {
		return Key{}, false
	}
	blob, err := base64.StdEncoding.DecodeString(m[3])
	if err != nil || !wellFormed(blob, cmp.Or(signatures[m[2]], m[2])) {
		return Key{}, false
	}
	sum := sha256.Sum256(blob)
	return Key{Options: m[1], Fingerprint: "SHA256:" + base64.RawStdEncoding.EncodeToString(sum[:]), Comment: m[4]}, true
}

// wellFormed reports whether a key consists of whole fields, of which the first is its type. One that was cut off does not.
func wellFormed(blob []byte, kind string) bool {
	var fields []string
	for len(blob) >= 4 {
		size := int64(binary.BigEndian.Uint32(blob))
		if blob = blob[4:]; size > int64(len(blob)) {
			return false
		}
		fields, blob = append(fields, string(blob[:size])), blob[size:]
	}
	return len(blob) == 0 && len(fields) >= max(2, fieldCounts[kind]) && fields[0] == kind
}

// fieldCounts are those of the types with more than two fields: a cut may fall between them.
var fieldCounts = map[string]int{
	"ssh-rsa": 3, "ssh-dss": 5, "ecdsa-sha2-nistp256": 3, "ecdsa-sha2-nistp384": 3, "ecdsa-sha2-nistp521": 3,
	"sk-ssh-ed25519@openssh.com": 3, "sk-ecdsa-sha2-nistp256@openssh.com": 4,
}

// IsWhole reports whether a line holds a public key or a certificate, of which only the encoding is checked.
func IsWhole(line string) bool {
	if m := keyLine.FindStringSubmatch(strings.TrimSpace(line)); m != nil && strings.HasSuffix(m[2], "-cert-v01@openssh.com") {
		_, err := base64.StdEncoding.DecodeString(m[3])
		return err == nil
	}
	_, ok := Parse(line)
	return ok
}

// TypeOf is the type of a key that a text has, such as ssh-rsa; "" if it has not.
func TypeOf(text, fingerprint string) string {
	for line := range strings.Lines(text) {
		if key, ok := Parse(line); ok && key.Fingerprint == fingerprint {
			name := keyLine.FindStringSubmatch(strings.TrimSpace(line))[2]
			return cmp.Or(signatures[name], name)
		}
	}
	return ""
}

// Signs reports whether a key of a type signs by an algorithm.
func Signs(kind, algorithm string) bool { return cmp.Or(signatures[algorithm], algorithm) == kind }

// ForbidsForwarding reports whether the first line with a key has options that keep it from forwarding ports.
func ForbidsForwarding(text, fingerprint string) bool {
	for line := range strings.Lines(text) {
		if key, ok := Parse(line); ok && key.Fingerprint == fingerprint {
			options := "," + strings.ToLower(key.Options) + ","
			return max(strings.LastIndex(options, ",restrict,"), strings.LastIndex(options, ",no-port-forwarding,")) >
				strings.LastIndex(options, ",port-forwarding,") // the last one decides
		}
	}
	return false
}

// Fingerprints are those of the lines that hold a key.
func Fingerprints(lines []string) (all []string) {
	for _, line := range lines {
		if key, ok := Parse(line); ok {
			all = append(all, key.Fingerprint)
		}
	}
	return all
}
