package lab_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/lab/machine"
	"github.com/stretchr/testify/require"
)

func TestNineThreeQueuesNotifications(t *testing.T) {
	const (
		direct    = `use File::Temp; $config->send("error", $folder, $text)`
		installed = `PVE::Notify::error("test", $text)`
		temporary = `use File::Temp; PVE::Notify::error($folder, $text)`
	)
	for _, tt := range []struct {
		pve, call     string
		atOnce, later bool
	}{
		{"9.2.11", temporary, true, true},
		{"9.3.1", direct, true, true},
		{"9.3.1", installed, false, true},
		{"9.3.1", temporary, false, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			l, sh := upgradable(t, tt.pve, nil)
			mailed := func() bool {
				return slices.ContainsFunc(l.Machine("pve1").Journal(), func(e machine.Entry) bool { return e.Ident == "mail-to-root" })
			}
			out, code := sh(`echo '{"subject": "a"}' | perl -e '# send a notification` + "\n" + tt.call + `'`)
			require.Zero(t, code, out)
			require.Equal(t, tt.atOnce, mailed(), tt)
			require.NoError(t, l.Clock().Sleep(t.Context(), 6*time.Second))
			require.Equal(t, tt.later, mailed(), tt)
		})
	}
}
