package major_test

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/major"
	"github.com/stretchr/testify/require"
)

func TestUnfinished(t *testing.T) {
	const (
		eight, nine          = "installed pve-manager 8.4.21\nexit 0\n", "installed pve-manager 9.3.1\nexit 0\n"
		oldKernel, newKernel = "kernel 6.8.12-13-pve Linux\n", "kernel 7.0.14-30-pve Linux\n"
		backport             = "kernel 6.14.0-2-pve Linux version 6.14.0-2-pve (gcc (Debian 12.2.0-14) 12.2.0)\n"
		notBooted            = "Proxmox VE 9 is installed, but the node still runs a kernel of Proxmox VE 8"
	)
	for name, c := range map[string]struct{ answer, want string }{
		"no dpkg":                       {"", ""},
		"sources switched only":         {eight + oldKernel + "switched\n", ""},
		"killed in the first package":   {"half-installed apt 2\n" + eight + oldKernel + "switched\n", "Proxmox VE 9 is partly installed: dpkg has not finished with apt"},
		"an ordinary upgrade":           {"half-configured lxcfs 6\nunpacked zfs 2\n" + nine, "dpkg has not finished with lxcfs, zfs"},
		"killed between packages":       {"interrupted\n" + nine, "dpkg has not finished"},
		"killed between runs of dpkg":   {eight + oldKernel + "switched\nbegun\n", "Proxmox VE 9 is partly installed"},
		"torn, and booted by power cut": {"unpacked zfs 2\n" + nine + newKernel + "switched\nbegun\n", "Proxmox VE 9 is partly installed: dpkg has not finished with zfs"},
		"installed":                     {nine + oldKernel, notBooted},
		"installed, on a backport":      {nine + backport, notBooted},
		"an old kernel on purpose":      {nine + oldKernel + "pinned\n", ""},
		"finished by hand":              {nine + newKernel + "switched\nbegun\n", ""},
	} {
		u, err := major.ParseUnfinished(frame.Answer{Text: []byte(c.answer)})
		require.NoError(t, err, name)
		require.Equal(t, c.want, u.String(), name)
	}
	for _, a := range []frame.Answer{{RC: 124}, {Text: []byte("dpkg-query: error: parsing file\nexit 2\n")}} {
		_, err := major.ParseUnfinished(a)
		require.Error(t, err)
	}
}
