package major

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/stretchr/testify/require"
)

// answersOf8 are the answers of a healthy node of 8, with some replaced: name, text, name, text…
func answersOf8(replaced ...string) frame.Answers {
	pairs := append([]string{
		"os", "VERSION_CODENAME=bookworm", "installed", packagesOf8, "interrupted", "", "jobs", "", "kernel_build", "6.8.12-15-pve\n",
		"files", "/etc/apt/sources.list:deb http://download.proxmox.com/debian/pve bookworm pve-no-subscription",
	}, replaced...)
	out := map[string]frame.Answer{}
	for i := 0; i < len(pairs); i += 2 {
		out[pairs[i]] = frame.Answer{Text: []byte(pairs[i+1])}
	}
	return frame.Of(out)
}

const packagesOf8 = "pve-manager 8.4.21 installed\nqemu-server 8.4.5 installed\nlibc6 2.36-9+deb12u13 installed\nopenssh-server 1:9.2p1-2+deb12u10 installed\n"

func TestStages(t *testing.T) {
	const trixie = "/etc/apt/sources.list:deb http://mirror.example.com/p trixie pve-enterprise"
	nine := func(more ...string) []string {
		return append([]string{"os", "VERSION_CODENAME=trixie", "files", trixie, "installed", "pve-manager 9.2.2 installed\n"}, more...)
	}
	for name, c := range map[string]struct {
		answers []string
		want    Stage
	}{
		"untouched":                 {nil, Old},
		"interrupted minor upgrade": {[]string{"interrupted", "yes"}, Old},
		"third party on trixie":     {[]string{"files", "/etc/apt/sources.list:deb http://example.com/x trixie main"}, Old},
		"sources":                   {[]string{"files", trixie}, Switched},
		"one package unpacked":      {[]string{"files", trixie, "installed", packagesOf8 + "bash 5.2.37-2 unpacked\n"}, Torn},
		"new libc, old sources":     {[]string{"installed", packagesOf8 + "libc6 2.41-12 installed\n"}, Torn},
		"only Debian is new":        {nine("installed", packagesOf8), Torn},
		"old kernel":                {nine(), Installed},
		"pinned old kernel":         {nine("kernel_build", "6.8.12-15-pve\nLinux\npinned\n"), New},
		"backported 6.14":           {nine("kernel_build", "6.14.8-2-bpo12-pve\n"), Installed},
		"early 6.14 of 8":           {nine("kernel_build", "6.14.0-2-pve\nLinux version 6.14.0-2-pve (gcc (Debian 12.2.0-14) 12.2.0"), Installed},
		"6.14 of 9":                 {nine("kernel_build", "6.14.8-2-pve\nLinux version 6.14.8-2-pve (gcc (Debian 14.2.0-19) 14.2.0"), New},
	} {
		got, err := StageOf(answersOf8(c.answers...))
		require.NoError(t, err, name)
		require.Equal(t, c.want, got, name)
	}
	_, err := StageOf(answersOf8("installed", "pve-manager 7.4-3 installed\n"))
	require.ErrorContains(t, err, "neither Proxmox VE 8 nor 9")
	_, err = StageOf(answersOf8("installed", "pve-manager 99.0.1 installed\n"))
	require.ErrorContains(t, err, "update pxrun")
	_, err = StageOf(frame.Answers{})
	require.Error(t, err)
}
