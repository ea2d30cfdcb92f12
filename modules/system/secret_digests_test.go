package system_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/stretchr/testify/require"
)

// jobRecorder is the target of a step. It notes the name of a job instead of starting the job.
type jobRecorder struct {
	*testkit.Target
	step, job string
}

func (r *jobRecorder) Situation() module.Situation { return module.Situation{Step: r.step} }

func (r *jobRecorder) Detach(_ context.Context, _ string, j module.Job) (transport.Result, error) {
	r.job = j.Name
	return transport.Result{}, nil
}

func TestTheNameOfAJobDoesNotDependOnASecret(t *testing.T) {
	h := newMarkedHost(t)
	for name, args := range map[string]string{"command": "run = \"chpasswd\"\nstdin = \"%s\"", "script": "content = \"%s\""} {
		jobOf := func(step, input string) string {
			r := &jobRecorder{Target: h.Target, step: step}
			changes := testkit.Plan(t, get(t, name), h.Target, fmt.Sprintf(args, input)+"\ndetach = true")
			require.NoError(t, changes[0].Apply(t.Context(), r))
			return r.job
		}
		require.Equal(t, jobOf("a", "1${secret.x}"), jobOf("a", "2${secret.x}"), name)
		require.NotEqual(t, jobOf("a", "1${secret.x}"), jobOf("b", "2${secret.x}"), "each task has its own job")
		require.NotEqual(t, jobOf("a", "1"), jobOf("a", "2"), name)
	}
}

func TestAPlanShowsNoDigestOfAPrivateFile(t *testing.T) {
	h, binary := newMarkedHost(t), filepath.Join(t.TempDir(), "binary")
	require.NoError(t, os.WriteFile(binary, []byte{0, 1}, 0o600))
	before := func(mode string) string {
		h.sh("echo otter >/etc/a; chmod " + mode + " /etc/a")
		changes := testkit.Plan(t, get(t, "file"), h.Target, fmt.Sprintf("path = \"/etc/a\"\nsource = %q", binary))
		return fmt.Sprint(secret.Shown(changes[0].Before))
	}
	require.Contains(t, before("644"), "sha256")
	require.Equal(t, secret.Masked, before("600"))
}
