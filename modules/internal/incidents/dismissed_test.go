package incidents

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/incident"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/stretchr/testify/require"
)

const emptyDrive = "sleep 1; logger -t kernel 'I/O error, dev sr0, sector 0'"

func timesLogged(tgt *labkit.Target, rule string) int {
	return strings.Count(strings.Join(tgt.Logs(), "\n"), "dismissed by rule "+rule+": pve1: ")
}

func TestADismissedEventIsLoggedByOneRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tgt, ctx := labkit.New(t, 2, nil), t.Context()
		tgt.Form()
		first := New()
		require.NoError(t, first.BeforeChange(ctx, tgt, "pve1"))
		tgt.Must("pve1", `echo "$(date '+%F %T') upgrade bash:amd64 1 2" >>/var/log/dpkg.log; `+emptyDrive)
		require.NoError(t, first.BeforeChange(ctx, tgt, "pve2"))
		require.NoError(t, first.End(ctx, tgt, module.BlockPostponed))
		require.NoError(t, New().BeforeChange(ctx, tgt, "pve2"))
		require.Equal(t, 1, timesLogged(tgt, "removable-media"))
	})
}

func TestARunLogsWhatWasDismissedOnAnEarlierWave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tgt := labkit.New(t, 3, nil)
		tgt.Form()
		look := func(since incident.Baseline) incident.Reading {
			return incident.Read(t.Context(), tgt.In.Nodes, tgt.Conn, pve.WantedCluster(tgt.In, tgt.Whole), since)
		}
		mark := look(incident.Baseline{}).Baseline()
		tgt.Must("pve1", emptyDrive+"; sleep 2")
		_, dismissed := incident.Examine(mark, look(mark), incident.Run{})
		ctx := incident.WithElsewhere(t.Context(), func(ctx context.Context) ([]incident.Incident, error) {
			incident.ReportDismissed(ctx, dismissed)
			return nil, nil
		})
		w := New()
		require.NoError(t, w.BeforeChange(ctx, tgt, "pve1"))
		require.NoError(t, w.BeforeChange(ctx, tgt, "pve1"))
		require.Equal(t, 1, timesLogged(tgt, "removable-media"))
	})
}

func TestAStorageErrorStopsTheUpdateUnlessEveryBootHasIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const reset = "logger -t kernel 'ata3: hard resetting link'"
		tgt, ctx := labkit.New(t, 3, nil), t.Context()
		tgt.Form()
		boot := func() {
			tgt.Must("pve1", "systemctl reboot")
			require.NoError(t, tgt.Sleep(ctx, 3*time.Minute))
			tgt.Must("pve1", reset+"; sleep 2")
		}
		boot()
		w := New()
		require.NoError(t, w.BeforeChange(ctx, tgt, "pve1"))
		boot()
		require.NoError(t, w.BeforeChange(ctx, tgt, "pve1"))
		require.Equal(t, 1, timesLogged(tgt, "every-boot"))

		require.NoError(t, tgt.Sleep(ctx, 5*time.Minute))
		tgt.Must("pve1", reset)
		require.ErrorContains(t, w.BeforeChange(ctx, tgt, "pve1"), "ata3: hard resetting link")
	})
}

func TestStoredLoggedEvents(t *testing.T) {
	r, err := parse([]byte(`{"format":1,"mark":{"nodes":{"a":{"boot":"b"}}},"logged":{"0a1b2c3d4e5f":1772330500}}`))
	require.NoError(t, err)
	require.Equal(t, incident.Logged{"0a1b2c3d4e5f": 1772330500}, r.Logged)
}
