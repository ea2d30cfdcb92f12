package machine_test

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/lab/machine"
	"github.com/stretchr/testify/require"
)

func TestWhatIsNotSimulatedFails(t *testing.T) {
	m := machine.New(machine.Options{Name: "pve1"})
	defer m.Close()
	for _, command := range []string{
		"sort -z", "sed -nz p", "grep -z -- a", "grep -r --include='*.conf' a .", "cp -i a b", "pkill -n sleep", "od -tu4", "df -i",
		`ip ""`, "ip route add default via 192.0.2.1", "ip rule add from all", "ip addr flush dev lo",
	} {
		got := simulated(t, m, "PATH=$PATH:/usr/sbin; "+command+" </dev/null")
		require.NotZero(t, got.code, command)
		require.Empty(t, got.stdout, command)
		require.Contains(t, got.stderr, "not simulated", command)
	}
}

func TestSysctlLoadsFiles(t *testing.T) {
	m := machine.New(machine.Options{Name: "pve1"})
	defer m.Close()
	require.Equal(t, outcome{stdout: "7\n"}, simulated(t, m, `PATH=$PATH:/usr/sbin; mkdir -p /etc/sysctl.d
printf 'vm.swappiness = 7\n#vm.swappiness=8\n' >/etc/sysctl.d/a.conf; sysctl -q --system; sysctl -n vm.swappiness`))
}

func TestShellKeepsCarriageReturns(t *testing.T) {
	m := machine.New(machine.Options{Name: "pve1"})
	defer m.Close()
	long := strings.Repeat("x", 1012) // the carriage return is the last byte of one read
	for script, want := range map[string]string{
		"printf %s 'a\r\nb\rc'\n":        "a\r\nb\rc",
		"echo a\r\n":                     "a\r\n",
		"cat <<E\na\r\nE\n":              "a\r\n",
		"sh -c 'printf %s \"a\r\n\"'\n":  "a\r\n",
		"printf %s '" + long + "\r\n'\n": long + "\r\n",
	} {
		require.Equal(t, outcome{stdout: want}, simulated(t, m, script))
	}
}
