package kinds_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/storage"
	"github.com/stretchr/testify/require"
)

func TestARecoverySavesWhatItCanAndItsAdviceBringsBackTheRest(t *testing.T) {
	recoverySite(t, func(s *site) {
		s.backUp(storage.Backup{Kind: "vm", ID: 210, Config: databaseConfig}, 48)
		for _, id := range []int{400, 401, 402} {
			s.backUp(storage.Backup{Kind: "vm", ID: id, Config: "memory: 64\nonboot: 1\n"}, 24)
		}
		s.backUp(storage.Backup{Kind: "vm", ID: 402, Config: "memory: 64\nonboot: 1\n"}, 48)
		for _, node := range []string{"pve1", "pve2"} {
			for _, match := range []string{"qemu .*vm/210/1999-12-31", "extractconfig.*402.*1999-12-31", "400/status/start"} {
				_, err := s.lab.AddFault(lab.Fault{Kind: "fail", Target: node, Match: match, Every: true})
				require.NoError(t, err)
			}
		}
		s.inventory += "secret \"gone\" { env = \"GONE\" }\n"
		s.lost(`task "command" "broken" { run = "false" }
		task "user" "bob" {
			id       = "bob@pve"
			password = secret.gone
		}
		task "user" "ann" { id = "ann@pve" }
		task "api_token" "ci" { id = "ann@pve!ci" }
		task "firewall" "strict" {
			guest = 401
			rule { group = "nowhere" }
		}
		task "ha_resource" "more" {
			resources = ["vm:400", "vm:401"]
			state     = "started"
		}
		` + lostSite)

		out := s.do(engine.ExitPartly, "apply recover", "old_is_off=true")
		_, table, _ := strings.Cut(out, "Guests: 1 running, 2 stopped, 2 missing")
		for _, text := range []string{
			"its start failed", "the guest needs its firewall", "its restore failed", "task site/broken on pve1, pve2",
			"GONE is not set", "pveum passwd ann@pve", "ann@pve!ci has a new secret",
		} {
			require.Contains(t, table, text, out)
		}
		s.shell("sleep 60") // for the HA manager
		require.Equal(t, "300 ", s.running())
		require.Empty(t, s.guestFile(210), "nothing blank takes its place")

		s.lost(lostSite)
		older := regexp.MustCompile(`pxrun apply recover --arg (\S+) --arg (backups=)'(.*)'`).FindAllStringSubmatch(table, -1)
		require.Len(t, older, 2, table)
		out = s.do(engine.ExitPartly, "apply recover", older[0][1], older[0][2]+older[0][3], "except=[402]")
		require.Contains(t, out, `--arg forget='["except"]' --arg except='[]'`)
		out = s.do(0, "apply recover --json", older[1][1], older[1][2]+older[1][3],
			`forget=["except"]`, "except=[]", "stay_stopped=[400]")
		require.ElementsMatch(t, []string{"210", "300", "401", "402"}, strings.Fields(s.running()))
		require.Contains(t, out, `"recovery":{"guests":[{"id":210,"name":"vm 210 (db)","state":"running"`)
		require.Contains(t, out, `"command":"qm start 400"`)
	})
}
