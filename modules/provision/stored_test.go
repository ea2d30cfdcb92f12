package provision

import (
	"testing"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/pxrun/pxrun/internal/testkit/storedkit"
	"github.com/pxrun/pxrun/modules/internal/held"
	"github.com/stretchr/testify/require"
)

// All of these are as 42e63911 stores them.

const storedSum = "sha256:a5df3fde7b200c3fa2791144c7e05c5c2bced4c6ad863d3a4cf76c972c1712f9"

func TestStoredImageStamp(t *testing.T) {
	place := imagePlace{imageFile: imageFile{name: "a.img"}, dir: "/srv/import"}
	require.Equal(t, "/srv/import/.a.img.pxrun", place.stamp())
	pulled := imageArgs{URL: secret.Plain("docker://docker.io/library/nginx:1.27")}.remote()
	for stamp, checksum := range map[string]string{
		storedSum + " 512 1795309323\n":                     storedSum,
		storedSum + " 512 1700000000\n":                     "",
		"oci:docker.io/library/nginx:1.27 512 1795309323\n": pulled.checksum,
	} {
		have, err := place.parse(frame.Of(map[string]frame.Answer{
			"mount": {}, "file": {Text: []byte("512 1795309323\n")}, "sum": {Text: []byte(stamp)},
		}))
		require.NoError(t, err)
		require.Equal(t, checksum, have.checksum, stamp)
	}
}

func TestStoredImagePin(t *testing.T) {
	host := storedkit.NewHost(t, storedkit.Files{
		"/etc/pve/priv/pxrun-image-38677a2c1ea942a56231187d34e849e8": storedSum + " https://example.com/a.img\n",
	})
	origin := imageArgs{URL: secret.Plain("https://example.com/a.img"), Checksum: "none"}.remote()
	require.NoError(t, origin.settle(t.Context(), host.Target(), "pve1", ""))
	require.Equal(t, storedSum, origin.checksum)
}

func TestStoredDrill(t *testing.T) {
	host := storedkit.NewHost(t, storedkit.Files{
		"/var/lib/pxrun/restore-drill/100/copy":    "900 local-lvm pxrun restore drill ABC\n",
		"/etc/pve/nodes/pve1/qemu-server/900.conf": "#pxrun restore drill ABC\nmemory: 512\n",
		"/etc/pve/.vmlist":                         "{}",
	})
	n, err := parseDrillNode("pve1", host.Output(drillProbe(901)))
	require.NoError(t, err)
	require.Equal(t, []drillCopy{{node: "pve1", storage: "local-lvm", of: 100, id: 900}}, n.copies)

	// This pvesh removes nothing, so the removal ends once it has recognized the copy.
	host.Program(t, "systemctl", "exit 3")
	host.Program(t, "pvesh", `echo "$@"`)
	r, err := host.Run(t.Context(), n.copies[0].script(drillRemove))
	require.NoError(t, err)
	require.Regexp(t, `delete \S*/nodes/pve1/qemu/900`, string(r.Stderr))
}

func TestStoredRecovery(t *testing.T) {
	const (
		backup = "pbs:backup/vm/100/2026-11-21T01:00:00Z"
		record = `{"format":1,"since":1795309323,"newest":1795222800,"storages":["pbs"],"guests":[100],
			"back":[{"path":"/cluster/backup/night","option":"enabled","value":"1"}]}`
		note = `{"guest":100,"node":"pve1","backup":"` + backup + `","then":{"cores":"2"},"moves":{"scsi1":"tank"}}`
		line = "pxrun has not finished creating guest 100. It comes from " + backup +
			" (onboot protection recovery start)."
	)
	target := storedkit.NewHost(t, storedkit.Files{
		"/etc/pve/priv/pxrun-recovery.json":    record,
		"/etc/pve/priv/pxrun-restore-100.json": note,
	}).Target()
	records, err := readShared[held.Recovery](t.Context(), target, "pve1", held.RecoveryFile)
	require.NoError(t, err)
	storedkit.Kept(t, "["+record+"]", records)
	require.Equal(t, held.RecoveryFormat, records[0].Format)

	notes, err := readNotes(t.Context(), target, "pve1", "*")
	require.NoError(t, err)
	storedkit.Kept(t, note, notes[100])

	var config guestconf.Config
	config.Next = map[string]string{"description": line}
	mark, restored := restoreMarkOf(config, 100)
	require.True(t, restored)
	require.Equal(t, restoreMark{backup: backup, recovery: true, start: true, onboot: true, protection: true}, mark)

	const waiting = "pxrun has not finished creating guest 100. It comes from " + backup + " (start). Its backup lacks mp0, mp1."
	config.Next = map[string]string{"description": "Ask Ann.\n\n" + waiting}
	mark, _ = restoreMarkOf(config, 100)
	require.Equal(t, restoreMark{backup: backup, start: true, lacks: "mp0, mp1"}, mark)
	description, _ := cutMark(config, 100)
	require.Equal(t, "Ask Ann.", description)
	require.Equal(t, "mp0, mp1", guest.Parse(guest.CT, 100, "pve1", "#"+waiting+"\nhostname: db\n").MissingData)
}

func TestStoredTermsOfARecovery(t *testing.T) {
	const (
		record = `{"format":1,"since":3,"newest":2,"storages":["pbs"],"guests":[100],
			"sources":{"100":{"backup":"pbs:backup/vm/100/x","retired":true,"time":1}}}`
		all = `{"format":1,"serial":2,"terms":{"before":"2026-03-01","from":["pbs"],"newest":true,
			"backups":{"100":"pbs:backup/vm/100/x"},"guests":[100],"tags":["db"],"pools":["shop"],"except":[101],
			"storages":{"a":"b"},"bridges":{"*":"vmbr0"},"start":"none","stay_stopped":[102],
			"old_nodes":["192.0.2.1"],"reused_addresses":["192.0.2.2"]}}`
	)
	target := storedkit.NewHost(t, storedkit.Files{
		"/etc/pve/priv/pxrun-recovery.json":          record,
		"/etc/pve/priv/pxrun-terms-of-recovery.json": all,
	}).Target()
	records, err := readShared[held.Recovery](t.Context(), target, "pve1", held.RecoveryFile)
	require.NoError(t, err)
	storedkit.Kept(t, "["+record+"]", records)

	kept, err := readTerms(t.Context(), target, []string{"pve1"})
	require.NoError(t, err)
	storedkit.Kept(t, all, kept)
	require.Len(t, termNames, len(kept.Terms.fields()))
	require.Zero(t, kept.Terms.without(termNames...))
}
