package guarded

import (
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/testkit/storedkit"
	"github.com/stretchr/testify/require"
)

// Each trial keeps its own guard, and only that reads the other files. So what must still open is the guard's answer,
// here that of 42e63911.
func TestStoredGuardAnswers(t *testing.T) {
	const guard = `[ "$1" = status ] && printf '%s\n' 'open 90' 'name login' 'run 01RUN' 'state failed' seen \
		'why the node restarted' 'edited edited.0' 'left address vmbr0' 'log exit 1'`
	for _, link := range []string{"open", "last"} {
		host := storedkit.NewHost(t, storedkit.Files{"/var/lib/pxrun/trial/" + link + "/guard": guard})
		require.Equal(t, Status{
			Open: true, Within: 90 * time.Second, Name: "login", Run: "01RUN", State: failed, Seen: true,
			Why: "the node restarted", Edited: []string{"edited.0"}, Left: []string{"address vmbr0"},
			Log: []string{"exit 1"},
		}, ParseStatus([]byte(host.Output(Probe()))))
	}
}
