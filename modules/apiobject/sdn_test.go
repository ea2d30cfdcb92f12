package apiobject

import (
	"context"
	"encoding/json"
	"net/url"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/testkit/canned"
	"github.com/stretchr/testify/require"
)

func TestRouteMapsAndPrefixListsWaitForAnApply(t *testing.T) {
	answers := map[string]string{
		"zones": "[]", "vnets": "[]", "controllers": "[]", "fabrics/all": "{}",
		"prefix-lists": `[{"id":"old"},{"id":"lan","state":"changed"}]`,
		"route-maps/entries": `[{"route-map-id":"in","order":5},{"route-map-id":"in","order":10,"state":"deleted"},
			{"state":"new","pending":{"route-map-id":"out","order":20,"action":"deny"}}]`,
	}
	pending, err := pendingSDN(t.Context(), func(_ context.Context, path string, _ url.Values, into any) error {
		return json.Unmarshal([]byte(answers[strings.TrimPrefix(path, sdn+"/")]), into)
	})
	require.NoError(t, err)
	require.Len(t, pending, 3)
	for _, path := range []string{"prefix-lists/lan", "route-maps/entries/in/entry/10", "route-maps/entries/out/entry/20"} {
		require.Contains(t, pending, sdn+"/"+path)
		require.True(t, isPendingKind(sdn+"/"+path), path)
	}
}

func TestAnAvailableZoneWorksOnlyWithItsBridges(t *testing.T) {
	for links, want := range map[string]string{"lo\nlan\n": "", "lo\nlan2\n": "pve1 has no bridge for VNet lan"} {
		target := canned.New(t,
			canned.Says(`pve1/sdn/zones`, `[{"zone":"here","status":"available"}]`),
			canned.Says(`sdn/vnets`, `[{"vnet":"far","zone":"elsewhere"},{"vnet":"lan","zone":"here"}]`),
			canned.Says(`ls /sys/class/net`, links),
		).Target
		conn, err := target.Conn(t.Context(), "pve1")
		require.NoError(t, err)
		err = zonesWork(t.Context(), target, conn, "pve1")
		if want == "" {
			require.NoError(t, err)
		} else {
			require.ErrorContains(t, err, want)
		}
	}
}
