package sshd_test

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve/sshd"
	"github.com/stretchr/testify/require"
)

func TestWhatEndsALiveMigration(t *testing.T) {
	const key = " ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIOMqqnkVzrm0SdG6UOoqKLsabgH5C9okWi0dh2l9GKJl root@"
	for _, c := range []struct {
		facts, settings string
		ends            bool
	}{
		{"", "allowtcpforwarding local\nallowstreamlocalforwarding local\npermitopen any\npermitlisten none", false},
		{"", "allowtcpforwarding no", true},
		{"", "allowtcpforwarding remote", true},
		{"", "allowstreamlocalforwarding no", true},
		{"", "allowstreamlocalforwarding remote", true},
		{"", "disableforwarding yes", true},
		{"", "permitopen none", true},
		{"", "permitopen 127.0.0.1:8006 *:22", true},
		{"", "permitopen *:*", false},
		{"", "allowusers root@10.0.0.9", true},
		{"guessed yes", "allowusers root@10.0.0.9", false},
		{"type insecure", "disableforwarding yes", false},
		{"type insecure", "permitrootlogin no", true},
		{"restrict" + key + "pve2", "", true},
		{"no-port-forwarding" + key + "pve2.example.org", "", true},
		{`permitopen="127.0.0.1:8006"` + key + "pve2", "", true},
		{"restrict,port-forwarding" + key + "pve2", "", false},
		{"restrict" + key + "laptop", "", false},
		{`restrict,command="zfs receive"` + key + "pve2", "", false},
	} {
		why, _ := sshd.AgainstMigration("peer pve2\n" + c.facts + "\n@ user=root,addr=10.0.0.2\n" + c.settings)
		require.Equal(t, c.ends, why != "", "%+v", c)
	}
}
