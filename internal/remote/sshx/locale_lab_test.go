package sshx_test

import (
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

func TestNonASCIIArgumentsReachProxmoxIntact(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, err := lab.New(lab.Spec{Seed: 1, Hosts: []lab.HostSpec{{Name: "pve1", Address: "192.0.2.11", PVE: "9.1.8"}}})
		require.NoError(t, err)
		defer l.Close()
		d := labkit.SSH(t, l)
		c, err := d.Dial(t.Context(), inventory.Host{Name: "pve1", Address: "192.0.2.11"})
		require.NoError(t, err)
		defer func() { require.NoError(t, c.Close()) }()

		stored := func(command transport.Command) string {
			command.Script = "pvesh set /cluster/options --description Büro && pvesh get /cluster/options --output-format json"
			r, err := c.Run(t.Context(), command)
			require.NoError(t, err)
			return r.Out()
		}
		require.Contains(t, stored(transport.Command{Env: map[string]string{"LC_ALL": "C"}}), "B\uFFFD\uFFFDro")
		require.Contains(t, stored(transport.Command{}), "Büro")
		require.Contains(t, stored(transport.Command{Own: true}), "Büro")
	})
}
