package machine_test

import (
	"testing"

	"github.com/pxrun/pxrun/lab/machine"
	"github.com/stretchr/testify/require"
)

func TestUntriedCommandClosesItsGuards(t *testing.T) {
	m := machine.New(machine.Options{Name: "pve1"})
	defer m.Close()
	m.Expect(machine.Expectation{
		Commands:  []machine.Command{{Script: "logrotate x", Unless: "lsattr x", Removes: "/srv/*.[no]ld"}},
		Installed: func(string) {},
		Faulty:    func() bool { return false },
	})
	got := simulated(t, m, `touch /srv/a.old /srv/b.new
guard() { sh -c 'cd /srv
lsattr x'; echo $?; }
guard; sh -c 'logrotate x'; guard; ls /srv`)
	require.Equal(t, "1\n0\nb.new\n", got.stdout)
}
