package infra

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/stretchr/testify/require"
)

const storages = "nfs: tank\n\tserver nas.lan\n\niscsi: lun\n\tportal [2001:db8::6]:3260\n\nlvm: vg\n\tbase lun:0.0.0\n\n" +
	"dir: sub\n\tpath /mnt/pve/tank/sub\n\nrbd: pool\n\tmonhost 192.0.2.70 192.0.2.72 192.0.2.73 192.0.2.74;[2001:db8::6]:6789\n"

// siteOf has running guests from 100 on.
func siteOf(configs ...string) *guest.Site {
	site := &guest.Site{Storages: storage.ParseStorages([]byte(storages))}
	for i, text := range configs {
		kind := guest.VM
		if strings.HasPrefix(text, "hostname") {
			kind = guest.CT
		}
		g := guest.Parse(kind, 100+i, "pve1", text)
		g.Status = "running"
		site.Guests = append(site.Guests, g)
	}
	return site
}

func found(t *testing.T, answer string) Roles {
	locations, err := Parse("pve1", transport.Result{Stdout: []byte(answer)})
	require.NoError(t, err)
	return Find(siteOf(
		"name: nas\nnet0: virtio=BC:24:11:00:00:01,bridge=vmbr0",
		"net1: e1000=BC:24:11:00:00:02,bridge=vmbr0\nipconfig1: ip6=2001:DB8:0::6/64",
		"hostname: dns\nnet0: bridge=vmbr0,hwaddr=BC:24:11:00:00:03,ip=192.0.2.53/24",
	), locations, false)
}

func TestFind(t *testing.T) {
	for answer, want := range map[string]Roles{
		"server nas.lan -":                      {100: {"storage:tank"}},
		"server nas.lan 192.0.2.9":              {},
		"server [2001:db8::6]:3260 2001:db8::6": {101: {"storage:lun"}},
		"access - 192.0.2.53":                   {102: {NetworkAccess}},
		"own - 192.0.2.53":                      {},
		"mount /mnt/pve/tank 192.0.2.53":        {102: {"storage:tank"}},
		`mount /mnt/a\040b 192.0.2.53`:          {102: {"mount:pve1:/mnt/a%20b"}},
		"dns - 192.0.2.53":                      {102: {DNS}},

		"dns - 192.0.2.53 192.0.2.53 dev vmbr0 lladdr bc:24:11:00:00:01 STALE": {100: {DNS}},
		"dns - 192.0.2.53 192.0.2.53 dev vmbr7 lladdr 02:00:00:00:00:09 STALE": {},
	} {
		require.Equal(t, want, found(t, answer), answer)
	}
}

func TestTheProbeInARealShell(t *testing.T) {
	const mounts = `printf '%s\n' 'x:/a /a nfs4 rw,clientaddr=::1,addr=192.0.2.60,x 0 0' \
	'//nas.lan/b /b cifs rw 0 0' 'me@[2001:db8::6]:/c /c fuse.sshfs rw 0 0'
`
	dir := t.TempDir()
	for name, text := range map[string]string{
		"grep":   "{ " + mounts + "printf '%s\\n' 'nameserver 192.0.2.53' '  host: 198.51.100.5' '" + storages + `'; } | /bin/grep "$1" "$2"`,
		"ss":     "echo Recv-Q",
		"getent": "echo '192.0.2.60      STREAM nas.lan'",
		"ip": `case $* in
"-6 route show default") echo "default via fe80::1 dev vmbr0 proto ra";;
"route get 198.51.100."*) echo "$3 via 192.0.2.1 dev vmbr0";;
"neigh show to 192.0.2.60") echo "$4 dev vmbr0 lladdr bc:24:11:00:00:01 STALE";;
"neigh show to "*[.:]1) echo "$4 dev vmbr0 lladdr bc:24:11:00:00:03 router STALE";;
esac`,
	} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\n"+text), 0o755))
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	t.Setenv("SSH_CONNECTION", "198.51.100.7 50000 192.0.2.11 22")
	out, err := exec.Command("sh", "-c", Probe.Script).Output()
	require.NoError(t, err)
	require.Equal(t, Roles{
		100: {"mount:pve1:/a", "mount:pve1:/b", "storage:tank"},
		101: {"mount:pve1:/c", "storage:lun", "storage:pool"},
		102: {NetworkAccess, DNS, Gateway, QDevice},
	}, found(t, string(out)))
}

func TestACephMonitorDoesNotMakeItsNodeAServer(t *testing.T) {
	locations, err := Parse("pve1", transport.Result{Stdout: []byte("own - 192.0.2.70\nmonitor 192.0.2.70 192.0.2.70\n")})
	require.NoError(t, err)
	require.False(t, MayExport("pve1", locations))
	require.Empty(t, FindExports(siteOf(), locations))
}

func TestOrderFollowsAChainAndKeepsTheRest(t *testing.T) {
	site := siteOf("scsi0: sub:a\nstartup: 2", "scsi0: vg:b", "startup: 9", "startup: 1", "", "")
	New(site, Roles{101: {"storage:tank"}, 102: {"storage:lun"}, 105: {Gateway}}).AdjustStartOrder()
	slices.SortFunc(site.Guests, guest.StartOrder)
	require.Equal(t, []int{105, 103, 102, 101, 100, 104}, lists.Map(site.Guests, func(g guest.Guest) int { return g.ID }))
}

func TestJudge(t *testing.T) {
	const disk, iso, tank = "scsi0: tank:a", "ide2: tank:iso/a.iso,media=cdrom", "storage:tank"
	for name, c := range map[string]struct {
		role           Role
		server, client string
		fates          []Fate
		want           string
	}{
		"live migration":       {tank, "", disk, []Fate{Runs, Runs}, ""},
		"running client":       {tank, "", disk, []Fate{Stops, Runs}, "vm100:clients"},
		"bind mount":           {tank, "", "hostname: a\nmp0: /mnt/pve/tank/a,mp=/a", []Fate{Stops, Runs}, "vm100:clients"},
		"mounted share":        {"mount:pve1:/m", "", "hostname: a\nmp0: /m/a,mp=/a", []Fate{Stops, Runs}, "vm100:clients"},
		"mounted elsewhere":    {"mount:pve2:/m", "", "hostname: a\nmp0: /m/a,mp=/a", []Fate{Stops, Runs}, ""},
		"only an image":        {tank, "", iso, []Fate{Stops, Runs}, ""},
		"both stop":            {tank, "", disk, []Fate{Stops, Stops}, ""},
		"restart":              {tank, "", disk, []Fate{Restarts, Stops}, "vm100:clients"},
		"left without order":   {tank, "", disk, []Fate{WithNode, WithNode}, "vm100:clients"},
		"left in order":        {tank, "startup: 1", disk, []Fate{WithNode, WithNode}, ""},
		"its own client":       {tank, iso, "", []Fate{Stops, Runs}, "vm100:cycle"},
		"DNS":                  {DNS, "", "", []Fate{Stops, Runs}, ""},
		"names without onboot": {SoleDNS, "", "", []Fate{Stops, Runs}, "vm100:access"},
		"router stops":         {NetworkAccess, "onboot: 1", "", []Fate{Stops, Runs}, "vm100:access"},
		"router is left":       {NetworkAccess, "onboot: 1", "", []Fate{WithNode, Runs}, ""},
	} {
		s := New(siteOf(c.server, c.client), Roles{100: {c.role}})
		s.AdjustStartOrder()
		harms := s.Judge(func(g guest.Guest) Fate { return c.fates[g.ID-100] }).Harms
		require.Equal(t, c.want, strings.Join(lists.Map(harms, func(h Harm) string { return h.Problem.Subject }), " "), name)
	}
}
