package guest_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/stretchr/testify/require"
)

func TestOnlyChangedConfigsAreParsedAgain(t *testing.T) {
	const guests = 500
	var text strings.Builder
	for id := 100; id < 100+guests; id++ {
		fmt.Fprintf(&text, "==> /etc/pve/nodes/a/qemu-server/%d.conf <==\nname: g%[1]d\nscsi0: san:vm-%[1]d-disk-0,size=8G\n\n", id)
	}
	require.Less(t, testing.AllocsPerRun(1, func() { guest.ParseConfigs([]byte(text.String())) }), guests/10.0)

	guest.ParseConfigs([]byte(text.String()))[2].Lock = "changed by a caller"
	changed := strings.NewReplacer("name: g100\n", "name: g100\nlock: backup\n", "a/qemu-server/101", "b/qemu-server/101").Replace(text.String())
	now := guest.ParseConfigs([]byte(changed))
	require.Len(t, now, guests)
	require.Equal(t, []string{"backup", "b", ""}, []string{now[0].Lock, now[1].Node, now[2].Lock})
}
