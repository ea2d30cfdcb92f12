package system_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/remote/detach"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/stretchr/testify/require"
)

func TestTheNameOfAJobDoesNotDependOnASecret(t *testing.T) {
	h := newMarkedHost(t)
	h.OnDetach = func(string, module.Job) (transport.Result, error) { return transport.Result{}, nil }
	for name, args := range map[string]string{"command": "run = \"chpasswd\"\nstdin = \"%s\"", "script": "content = \"%s\""} {
		jobOf := func(step, input string) string {
			h.Situated.Step = step
			changes := testkit.Plan(t, get(t, name), h.Target, fmt.Sprintf(args, input)+"\ndetach = true")
			require.NoError(t, changes[0].Apply(t.Context(), h.Target))
			jobs := h.Jobs()
			return jobs[len(jobs)-1].Name
		}
		require.Equal(t, jobOf("a", "1${secret.x}"), jobOf("a", "2${secret.x}"), name)
		require.NotEqual(t, jobOf("a", "1${secret.x}"), jobOf("b", "2${secret.x}"), "each task has its own job")
		require.NotEqual(t, jobOf("a", "1"), jobOf("a", "2"), name)
	}
}

func TestAPlanShowsNoDigestOfAPrivateFile(t *testing.T) {
	h, binary := newMarkedHost(t), filepath.Join(t.TempDir(), "binary")
	require.NoError(t, os.WriteFile(binary, []byte{0, 1}, 0o644))
	before := func(mode string) string {
		h.sh("echo otter >/etc/a; chmod " + mode + " /etc/a")
		changes := testkit.Plan(t, get(t, "file"), h.Target, fmt.Sprintf("path = \"/etc/a\"\nsource = %q", binary))
		return fmt.Sprint(secret.Shown(changes[0].Before))
	}
	require.Contains(t, before("644"), "sha256")
	require.Equal(t, secret.Masked, before("600"))
}

func TestAResumeFindsAJobThatIsNamedAfterItsSecret(t *testing.T) {
	h := newMarkedHost(t)
	h.OnDetach = func(string, module.Job) (transport.Result, error) { return transport.Result{}, nil }
	h.RunID, h.Begun = "01A", []string{"pve1/run"}
	jobOf := func() string {
		changes := testkit.Plan(t, get(t, "command"), h.Target, "run = \"chpasswd\"\nstdin = \"pw\"\ndetach = true")
		require.NoError(t, changes[0].Apply(t.Context(), h.Target))
		return h.Jobs()[len(h.Jobs())-1].Name
	}
	stored := jobOf()
	h.IsSensitive = true
	require.NotEqual(t, stored, jobOf())
	h.sh("d=/run/pxrun/" + detach.Unit("pve1", stored) + "; mkdir -p $d; echo hash 01A nonce >$d/job; echo 0 >$d/rc; echo " + stored + " >$d/name")
	require.Equal(t, stored, jobOf())
}

func TestACopyOfAnUnusedSecretsFileIsPrivate(t *testing.T) {
	h, source := newMarkedHost(t), filepath.Join(t.TempDir(), "token")
	require.NoError(t, os.WriteFile(source, []byte("otter\n"), 0o644))
	h.Redactor = secret.NewRedactor()
	require.NoError(t, h.write(fmt.Sprintf("path = \"/etc/a\"\nsource = %q", source)))
	h.Redactor.AddFile(source)
	require.NoError(t, h.write(fmt.Sprintf("path = \"/etc/b\"\nsource = %q", source)))
	h.sh(`test "$(stat -c %a /etc/a) $(stat -c %a /etc/b)" = "644 600"`)
}
