package storage

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/lab/pvetool"
)

// printBlob is proxmox-backup-client restore SNAPSHOT NAME -, for the manifest or the guest's config.
func printBlob(p *machine.Proc, backups []Backup, snapshot, name string, keyOnInput bool) int {
	i := slices.IndexFunc(backups, func(b Backup) bool {
		return snapshot == fmt.Sprintf("%s/%d/%s", b.Kind, b.ID, b.Time.UTC().Format(time.RFC3339))
	})
	if i < 0 {
		return pvetool.Die(p, pvetool.ExitDie, "Error: snapshot %s does not exist.", snapshot)
	}
	var key struct{ Data, Fingerprint string }
	if keyOnInput && json.NewDecoder(p.Stdin).Decode(&key) == nil {
		key.Fingerprint = cmp.Or(key.Fingerprint, fingerprint(key.Data))
	}
	b := backups[i]
	if err := b.unreadable(key.Fingerprint); err != nil {
		return pvetool.Die(p, pvetool.ExitDie, "%s", strings.TrimPrefix(err.Error(), "proxmox-backup-client failed: "))
	}
	switch name {
	case "index.json":
		p.Printf(`{"backup-type":%q,"backup-id":"%d","backup-time":%d}`, b.Kind, b.ID, b.Time.Unix())
	case map[string]string{"vm": "qemu-server.conf", "ct": "pct.conf"}[b.Kind]:
		p.Printf("%s", b.Config)
	default:
		return pvetool.Die(p, pvetool.ExitDie, "Error: manifest does not contain file '%s.blob'", name)
	}
	return 0
}

// downloadLog answers for a script that fetches a backup's log from its server:
// perl -e SCRIPT -- STORAGE SERVER PORT USER FINGERPRINT DATASTORE [PARAMETER VALUE]…
func (n *Node) downloadLog(_ context.Context, p *machine.Proc) (code int, handled bool) {
	args := p.Args()
	if p.Name() != "perl" || len(args) < 9 || !strings.Contains(args[1], "client.log.blob") {
		return 0, false
	}
	e, query := n.w.find("pbs", args[4], args[8]), map[string]string{}
	if e == nil || !n.answers(e) {
		return pvetool.Die(p, pvetool.ExitDie, "500 Can't connect to %s:%s", args[4], args[5]), true
	}
	for i := 9; i+1 < len(args); i += 2 {
		query[args[i]] = args[i+1]
	}
	for _, b := range n.w.inNamespace(e, query["ns"]) {
		asked := strconv.Itoa(b.ID) == query["backup-id"] && strconv.FormatInt(b.Time.Unix(), 10) == query["backup-time"]
		if asked && b.Kind == "ct" && b.Fingerprint == "" && b.client != "" {
			p.Printf("%s INFO: Client name: %s\n", b.Time.Format(time.DateTime), b.client)
		}
	}
	return 0, true
}
