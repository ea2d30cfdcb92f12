package health

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

var keysRead = read("u_keys", "ls /etc/pve/priv/storage")

// ReadUsableBackups returns the newest usable backup of each guest on a storage. The node must be the one that conn leads to.
func ReadUsableBackups(ctx context.Context, conn transport.Conn, node, id string) (map[int]storage.Backup, error) {
	all, err := storage.ReadBackups(ctx, conn, node, id)
	if len(all) == 0 {
		return nil, err
	}
	probe := frame.Command(probeTimeout, read("guests", "cat /etc/pve/.vmlist"), StorageConfigRead, keysRead, guestLinesRead)
	answers, err := frame.Ask(ctx, conn, probe)
	if err != nil {
		return nil, err
	}
	n := Node{NodeState: pve.NodeOf(node, answers), answers: answers}
	if why := n.missingForBackups(); why != "" {
		return nil, errors.New(why)
	}
	st, _ := config.FindSection(storage.ParseStorages(answers.Text(StorageConfigRead.Name)), id)
	return storage.Newest(n.usableBackups(st, all, map[string]loss{})), nil
}

// missingForBackups says which of the reads that usableBackups needs have failed.
func (n Node) missingForBackups() string {
	return n.answers.Missing("guests", StorageConfigRead.Name, keysRead.Name, guestLinesRead.Name)
}

// usableBackups are the backups on a storage from which the cluster's present guests can be restored. lost gets, by guest, why
// others are of no use.
func (n Node) usableBackups(st config.Section, all []storage.Backup, lost map[string]loss) (usable []storage.Backup) {
	key := ""
	if slices.Contains(strings.Fields(string(n.answers.Text(keysRead.Name))), st.ID+".enc") {
		key = cmp.Or(st.Values["encryption-key"], storage.AnyKey)
	}
	options, kinds := n.guestOptions(), map[string]string{}
	for _, g := range n.Guests {
		kinds[g.ID] = kindOf(g)
	}
	for _, b := range all {
		id := strconv.Itoa(b.Guest)
		created, _ := strconv.ParseInt(options[id]["meta"]["ctime"], 10, 64) // Only VMs have it.
		switch {
		case b.Kind != kinds[id] || b.Time.Unix() < created: // Another guest had this ID.
		case b.Damaged || b.Size == 0:
			lost[id] = cmp.Or(lost[id], damaged)
		case !b.OpensWith(key):
			lost[id] = noKey
		default:
			usable = append(usable, b)
		}
	}
	return usable
}
