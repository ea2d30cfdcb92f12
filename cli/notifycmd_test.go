package cli

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/stretchr/testify/require"
)

func TestNotifyTestReportsEachBlock(t *testing.T) {
	site := filepath.Join(t.TempDir(), "site.hcl")
	require.NoError(t, os.WriteFile(site, []byte(`
secret "chat" { env = "CHAT" }
secret "pager" { env = "PAGER_URL" }
secret "mail" { env = "UNSET" }
notify "chat" { url = secret.chat }
notify "pager" { url = secret.pager }
notify "mail" { url = secret.mail }
`), 0o600))
	synctest.Test(t, func(t *testing.T) {
		run := func(code int, args ...string) string {
			s, out, errs := quietStreams(t)
			s.Environ = append(s.Environ, "CHAT=to://chat", "PAGER_URL=to://pager-token")
			s.Send = func(_ context.Context, url secret.String, _, _ string) error {
				if url.Reveal() == "to://chat" {
					return nil
				}
				return errors.New("403 from " + url.Reveal())
			}
			require.Equal(t, code, Main(append([]string{"notify", "test", "-i", site}, args...), s), errs.String())
			return out.String() + errs.String()
		}
		out := run(exitFailed)
		require.Regexp(t, "chat: sent\npager: not sent: 403 .*\nmail: not sent: cannot read the secret .*UNSET.*\n", out)
		require.NotContains(t, out, "pager-token")
		require.Contains(t, run(exitOK, "chat", "--json"), `{"type":"notify_test","name":"chat","sent":true}`)
		require.Contains(t, run(exitInvalid, "chta"), `Did you mean "chat"?`)
	})
}

func TestNotifyTestInTheLabReachesNoRealNode(t *testing.T) {
	site := filepath.Join(t.TempDir(), "site.hcl")
	require.NoError(t, os.WriteFile(site, []byte(`
cluster "c" {
  node "a" { address = "192.0.2.11" }
}
notify "proxmox" { url = "proxmox://" }
`), 0o600))
	s, _, errs := quietStreams(t, labVariable+"=1")
	s.Dial = func(_ context.Context, _, address string) (net.Conn, error) {
		t.Errorf("dialed %s", address)
		return nil, errors.ErrUnsupported
	}
	require.Equal(t, exitOK, Main([]string{"notify", "test", "-i", site}, s), errs.String())
}
