package guestconf_test

import (
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"math/big"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/ssh"
)

func TestAKeyThatIsCutAnywhereIsRefused(t *testing.T) {
	curve, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	for _, public := range []any{
		&curve.PublicKey,
		&rsa.PublicKey{N: new(big.Int).Lsh(big.NewInt(1), 2047), E: 65537},
		make(ed25519.PublicKey, ed25519.PublicKeySize),
	} {
		key, err := ssh.NewPublicKey(public)
		require.NoError(t, err)
		line := strings.TrimSpace(string(ssh.MarshalAuthorizedKey(key)))
		for end := 1; end <= len(line); end++ {
			keys := []string{`from="192.0.2.1" ` + line + " ann", line[:end]}
			_, ofContainer := guestconf.Container{SSHKeys: keys}.Want()
			_, ofVM := guestconf.VM{CloudInit: &guestconf.CloudInit{SSHKeys: keys}}.Want()
			for _, err := range []error{ofContainer, ofVM} {
				if end == len(line) {
					require.NoError(t, err)
				} else {
					require.ErrorContains(t, err, "key 2 is not a public SSH key", line[:end])
				}
			}
		}
	}
}
