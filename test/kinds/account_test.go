package kinds_test

import (
	"fmt"
	"os"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine"
	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/ssh"
)

func TestTheKeyOfTheLoginIsNotRevoked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 0)
		defer s.close()
		private, err := os.ReadFile(s.key())
		require.NoError(t, err)
		signer, err := ssh.ParsePrivateKey(private)
		require.NoError(t, err)
		s.declare(fmt.Sprintf("task \"account\" \"root\" {\nname = \"root\"\nrevoked_keys = [%q]\n}", ssh.MarshalAuthorizedKey(signer.PublicKey())))
		code, out := s.run("plan", "site", "-i", s.dir)
		require.Equal(t, engine.ExitRefused, code, out)
		require.Contains(t, out, ssh.FingerprintSHA256(signer.PublicKey()))
	})
}
