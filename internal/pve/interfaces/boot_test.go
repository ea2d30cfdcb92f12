package interfaces

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAMissingCardMustNotReplaceAWorkingPort(t *testing.T) {
	links := Links{{Name: "bond0"}, {Name: "nic0", Altnames: []string{"eno1"}, Master: "bond0"}}
	for ports, disturbs := range map[string]bool{"eno1 gone": false, "gone": true} {
		file, err := Parse("iface bond0\nbond-slaves " + ports)
		require.NoError(t, err)
		require.Equal(t, disturbs, Read(file).BootDisturbs(links, Mismatch{Name: "bond0"}), ports)
	}
}
