package firewall_test

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/firewall"
	"github.com/stretchr/testify/assert"
)

func TestWhichRulesCutAStorage(t *testing.T) {
	const (
		strict          = "policy_out: DROP\n[RULES]\n"
		cut, unsure, ok = "storage:s", "storage:s?", ""
	)
	for _, c := range []struct{ storage, cluster, want string }{
		{"nfs: s; server 10.0.2.9", strict, cut},
		{"nfs: s; server 10.0.2.9", strict + "OUT ACCEPT -i eno2 -source 10.0.2.0/24 -p tcp -dport nfs", ok},
		{"nfs: s; server 10.0.2.9", "[RULES]\nIN DROP -source 10.0.2.9", ok},
		{"nfs: s; server 10.0.2.9; disable", strict, ok},
		{"nfs: s; server 10.0.2.9; nodes pve9", strict, ok},
		{"nfs: s; server fd00::9", "[RULES]\nOUT DROP -dest fd00::/8", cut},
		{"cifs: s; server nas", "[RULES]\nOUT SMB(DROP)", cut},
		{"cifs: s; server nas", "[RULES]\nOUT DROP -dest 10.0.2.9", unsure},
		{"cifs: s; server nas", strict + "OUT SMB(ACCEPT)", ok},
		{"iscsi: s; portal 10.0.2.9", "[RULES]\nOUT DROP -p tcp -dport 3260", cut},
		{"nvmeof: s; portals 10.0.2.8:4421,10.0.2.9", "[RULES]\nOUT DROP -p tcp -dport 4420", cut},
		{"iscsi: s; portal [fd00::9]:3261", strict + "OUT ACCEPT -dest fd00::9 -p tcp -dport 3261", ok},
		{"zfs: s; portal 10.0.2.9", strict, cut},
		{"rbd: s; monhost 10.0.2.8,10.0.2.9", "[RULES]\nOUT DROP -dest 10.0.2.9", cut},
		{"rbd: s; monhost 10.0.2.9:6789", strict + "OUT ACCEPT -p tcp -dport 6789", cut},
		{"cephfs: s; monhost 10.0.2.8 10.0.2.9", strict + "OUT Ceph(ACCEPT)", ok},
		{"rbd: s; pool vm", strict, ok},
		{"pbs: s; server 10.0.2.9; port 443", strict + "OUT ACCEPT -p tcp -dport 8007", cut},
		{"pbs: s; server localhost", strict, ok},
		{"pbs: s; server 127.0.0.1", strict, ok},
		{"pbs: s; server 192.0.2.1; nodes pve1", strict, ok},
		{"pbs: s; server 192.0.2.1", "", cut},
		{"pbs: s; server pve1.example.com", "", cut},
		{"pbs: s; server pve1", "[RULES]\nIN ACCEPT -source 192.0.2.2 -p tcp -dport 8007", ok},
	} {
		topology := pair()
		topology.Storages, _ = config.ParseSections([]byte(strings.ReplaceAll(c.storage, "; ", "\n\t")))
		assert.Equal(t, c.want, lost(firewall.State{Topology: topology}, under(topology, c.cluster, "", true)), "%+v", c)
	}
}
