package kernel

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// In this udev, the schemes before v252 give the NIC no slot name. The running scheme is the default.
const udevadm = `#!/bin/sh
echo ID_NET_NAME_PATH=enp1s0
[ "$NET_NAMING_SCHEME" = v247 ] || echo ID_NET_NAME_SLOT=ens1
`

func TestANamingSchemeMustKeepTheNamesOfNICs(t *testing.T) {
	const old, pin = "net.naming-scheme=v247", "etc/systemd/network/50-a.link"
	for name, c := range map[string]struct {
		nic, argument string
		files         files
		refused       bool
	}{
		"another name":        {"ens1", old, nil, true},
		"another spelling":    {"ens1", "net.naming_scheme=v247", nil, true},
		"the same name":       {"ens1", "net.naming-scheme=v252", nil, false},
		"another argument":    {"ens1", "iommu=pt", nil, false},
		"a name of the admin": {"nic0", old, nil, false},
		"a pinned name":       {"ens1", old, files{pin: "[Link]\nName=ens1\n"}, false},
		"another NIC's pin":   {"ens1", old, files{pin: "[Link]\nName=ens10\n"}, true},
		"an unused NIC":       {"ens1", old, files{"sys/class/net/ens1/operstate": "down"}, false},
		"a bond's spare":      {"ens1", old, files{"sys/class/net/ens1/operstate": "down", "sys/class/net/ens1/master": ""}, true},
	} {
		root, nic := t.TempDir(), "sys/class/net/"+c.nic
		for _, all := range []files{{"udevadm": udevadm, nic + "/device": "", nic + "/operstate": "up"}, c.files} {
			for file, text := range all {
				require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(root, file)), 0o700))
				require.NoError(t, os.WriteFile(filepath.Join(root, file), []byte(text), 0o700))
			}
		}
		want := set(c.argument)
		read := strings.NewReplacer("/sys/", root+"/sys/", "/etc/", root+"/etc/").Replace(Read(want).Command)
		shell := exec.CommandContext(t.Context(), "sh", "-c", read+" | grep ^renamed || :")
		shell.Env = append(os.Environ(), "PATH="+root+":"+os.Getenv("PATH"))
		out, err := shell.Output()
		require.NoError(t, err, name)
		_, refusal := stateOf(t, byGrub+string(out)+"grub", nil).Plan(want)
		require.Equal(t, c.refused, refusal != nil, "%s: %v", name, refusal)
	}
}
