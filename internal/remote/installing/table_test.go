package installing_test

import (
	"testing"

	"github.com/pxrun/pxrun/internal/remote/installing"
	"github.com/stretchr/testify/require"
)

const (
	login = "1 (systemd) S 0 1 1 0\n10 (sudo) S 1 10 10 0\n11 (sh) S 10 10 10 0\n"
	relay = "12 (sh) S 1 10 10 0\nargs 12 /bin/sh -c cat pxrun-relay \n"
)

func TestInstallationsOfASession(t *testing.T) {
	for name, tt := range map[string]struct{ processes, want string }{
		"another program":  {"20 (sleep) S 11 10 10 0", ""},
		"a child":          {"20 (apt-get) S 11 10 10 0\nargs 20 apt-get install update", "apt-get"},
		"an orphan":        {"20 (dpkg) S 1 10 10 0", "dpkg"},
		"in a new session": {"20 (a) b (c) S 11 10 10 0\n21 (apk) S 20 21 21 0", "apk"},
		"of another login": {"20 (dnf) S 1 20 20 0", ""},
		"ended":            {"20 (dpkg) Z 11 10 10 0", ""},
		"only the lists":   {"20 (apt) S 11 10 10 0\nargs 20 apt -o A=b update", ""},
		"yum's update":     {"20 (yum) S 11 10 10 0\nargs 20 yum update", "yum"},
		"on another host":  {"20 (ssh) S 11 10 10 0\nargs 20 ssh db true;/usr/bin/unattended-upgrade", "ssh"},
		"another ssh":      {"20 (ssh) S 11 10 10 0\nargs 20 ssh db cat /etc/apt/sources.list", ""},
		"a circle":         {"20 (rpm) S 21 20 20 0\n21 (sh) S 20 20 20 0", ""},
	} {
		t.Run(name, func(t *testing.T) {
			table := installing.Parse(login + tt.processes)
			p, _ := table.StartedBy(11)
			require.Equal(t, tt.want, p.Name)
			_, found := table.Sheltered()
			require.False(t, found, "without a relay it is not pxrun's")
			p, _ = installing.Parse(login + relay + tt.processes).Sheltered()
			require.Equal(t, tt.want, p.Name)
		})
	}
}

func FuzzParse(f *testing.F) {
	f.Add(login + relay + "20 (dpkg) S 1 10 10 0")
	f.Fuzz(func(t *testing.T, text string) {
		p, _ := installing.Parse(text).Sheltered()
		require.Contains(t, text, p.Name)
	})
}
