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

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// BackupServer is a storage of the type pbs as a task declares it.
type BackupServer struct {
	ID            string
	Options       map[string]string
	Password, Key secret.String
}

// Fingerprint is that of the storage's key, as Backup.OpensWith takes it.
func (s BackupServer) Fingerprint() string {
	if s.Key.Reveal() == "" {
		return ""
	}
	var key struct{ Fingerprint string }
	_ = json.Unmarshal([]byte(s.Key.Reveal()), &key) // the storage's task reports a key that is none
	return cmp.Or(key.Fingerprint, AnyKey)
}

// listSnapshots prints nothing if the node has the storage $1 already.
const listSnapshots = `if grep -qsxF "pbs: $1" /etc/pve/storage.cfg; then exit 0; fi
IFS= read -r PBS_PASSWORD && read -r PBS_FINGERPRINT && export PBS_PASSWORD || exit
[ -z "$PBS_FINGERPRINT" ] || export PBS_FINGERPRINT
shift
proxmox-backup-client snapshot list --output-format json "$@"`

// Ask lists the backups of a server that is no storage of the node yet, and changes nothing. attached says that it is one.
func (s BackupServer) Ask(ctx context.Context, conn transport.Conn) (all []Backup, attached bool, err error) {
	host := s.Options["server"]
	if strings.Contains(host, ":") {
		host = "[" + host + "]"
	}
	repository := fmt.Sprintf("%s@%s:%s:%s", cmp.Or(s.Options["username"], "root@pam"), host, cmp.Or(s.Options["port"], "8007"),
		s.Options["datastore"])
	c := transport.Command{
		Script: listSnapshots, Argv: []string{s.ID, "--repository", repository}, Timeout: time.Minute,
		Stdin: []byte(strings.TrimRight(s.Password.Reveal(), "\r\n") + "\n" + s.Options["fingerprint"] + "\n"),
	}
	if ns := s.Options["namespace"]; ns != "" {
		c.Argv = append(c.Argv, "--ns", ns)
	}
	r, err := conn.Run(ctx, c)
	switch {
	case err != nil:
		return nil, false, err
	case r.Exit != 0:
		return nil, false, fmt.Errorf("proxmox-backup-client: %s", strings.Join(strings.Fields(string(r.Stderr)), " "))
	case len(r.Stdout) == 0:
		return nil, true, nil
	}
	all, err = s.parseSnapshots(r.Stdout)
	return all, false, err
}

type snapshotFile struct {
	Mode string `json:"crypt-mode"`
}

// parseSnapshots gives what ParseBackups would once the server is a storage. An unfinished backup has no size.
func (s BackupServer) parseSnapshots(text []byte) (all []Backup, err error) {
	var listed []struct {
		Kind         string `json:"backup-type"`
		ID           string `json:"backup-id"`
		Time         int64  `json:"backup-time"`
		Size         int64
		Fingerprint  string
		Files        []snapshotFile
		Verification verification
	}
	if err := json.Unmarshal(text, &listed); err != nil {
		return nil, fmt.Errorf("list of backups: %w", err)
	}
	for _, one := range listed {
		id, err := strconv.Atoi(one.ID)
		ofGuest := one.Kind == "vm" || one.Kind == "ct"
		if err != nil || one.Size == 0 || !ofGuest {
			continue
		}
		b := Backup{Guest: id, Kind: one.Kind, Time: time.Unix(one.Time, 0), Size: one.Size, Key: one.Fingerprint}
		if b.Key == "" && slices.Contains(one.Files, snapshotFile{"encrypt"}) {
			b.Key = AnyKey
		}
		b.Volume = fmt.Sprintf("%s:backup/%s/%d/%s", s.ID, b.Kind, id, b.Time.UTC().Format(time.RFC3339))
		all = append(all, one.Verification.of(b))
	}
	return all, nil
}
