package storage

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestWhichNodeABackupNames(t *testing.T) {
	nodes := []string{"pve", "pve-2", "pve1", "pve10"}
	for _, tt := range []struct{ notes, guest, want string }{
		{"web, pve1", "web", "pve1"},
		{"office-PVE10-web", "web", "pve10"},
		{"web_pve-2", "web", "pve-2"},
		{"dns-pve1", "dns-pve1", ""},
		{"dns-pve1 on pve10", "dns-pve1", "pve10"},
		{"pve1 pve1", "pve1", "pve1"},
		{"from pve1 to pve10", "", ""},
		{"pve11", "", ""},
	} {
		require.Equal(t, tt.want, NodeInNotes(tt.notes, tt.guest, nodes), tt.notes)
	}
	for log, want := range map[string]string{
		"INFO: CT Name: pve10\nINFO: Client name: pve1\n":   "pve1",
		"INFO: vzdump 100 --node pve-2 --mode stop\n":       "pve-2",
		"INFO: creating vzdump archive '/mnt/pve/nas/dump'": "",
		"INFO: Client name: gone\n":                         "",
	} {
		require.Equal(t, want, NodeInLog(log, nodes), log)
	}
}
