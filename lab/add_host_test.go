package lab_test

import (
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

func TestANewHostIsLikeItsPeerAndHasItsOwnAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old := lab.HostSpec{Name: "pve1", Address: "192.0.2.11", PVE: "8.4.1", Updates: []string{"libc"}}
		l, err := lab.New(lab.Spec{Hosts: []lab.HostSpec{old}})
		require.NoError(t, err)
		defer l.Close()
		n := lab.NewHost{Spec: lab.HostSpec{Name: "pve2", Address: old.Address, PVE: "9.1.8"}, Like: "pve1"}
		require.ErrorContains(t, l.AddHost(t.Context(), n), "both have the address")
		n.Spec.Address = "192.0.2.12"
		for range 2 {
			require.NoError(t, l.AddHost(t.Context(), n))
			require.Len(t, l.Spec().Hosts, 2)
		}
		require.Equal(t, old.PVE, l.Spec().Hosts[1].PVE)
		require.NotEmpty(t, l.Spec().Hosts[1].Updates)
	})
}
