package incidents

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

func TestOnlyARebootExcusesASilentNode(t *testing.T) {
	const outage = 8 * time.Minute
	away := &module.Block{Away: []string{"pve1"}}
	for name, c := range map[string]struct {
		block    *module.Block
		activity module.Activity
		waits    time.Duration
		refused  bool
	}{
		"rebooting": {block: away, activity: module.Rebooting},
		"in a task": {block: away, activity: module.Working, waits: outage},
		"soaking":   {block: away, waits: patience, refused: true},
		"failed":    {block: &module.Block{Failed: []string{"pve1"}}, waits: patience, refused: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tgt := labkit.New(t, 3, nil)
				tgt.Form()
				w := New()
				require.NoError(t, w.BeforeChange(t.Context(), tgt, "pve1"))
				tgt.Rolls = c.block
				tgt.Fault(lab.Fault{Kind: "slow", Value: outage.String(), Phase: "boot:start", Target: "pve1"})
				began := time.Now()
				tgt.Must("pve1", "systemctl reboot")
				require.NoError(t, tgt.Sleep(t.Context(), 20*time.Second))

				tgt.Activities = map[string]module.Activity{"pve1": c.activity}
				_, err := w.BeforeHost(t.Context(), tgt)
				require.Equal(t, c.refused, err != nil, err)
				require.WithinRange(t, time.Now(), began.Add(c.waits), began.Add(c.waits+3*time.Minute))
			})
		})
	}
}
