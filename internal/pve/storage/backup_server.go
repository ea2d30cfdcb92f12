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

	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Fingerprint is that of the storage's key, as Backup.OpensWith takes it.
func (s Source) Fingerprint() string {
	if s.Key.Reveal() == "" {
		return s.Values["encryption-key"]
	}
	var key struct{ Fingerprint string }
	_ = json.Unmarshal([]byte(s.Key.Reveal()), &key) // the storage's task reports a key that is none
	return cmp.Or(key.Fingerprint, AnyKey)
}

// askServer leaves the client no place for its caches of tickets and repositories.
const askServer = `IFS= read -r PBS_PASSWORD && read -r PBS_FINGERPRINT && export PBS_PASSWORD || exit
[ -z "$PBS_FINGERPRINT" ] || export PBS_FINGERPRINT
unset XDG_RUNTIME_DIR
XDG_CACHE_HOME=/dev/null proxmox-backup-client "$@"`

func (s Source) client(args ...string) transport.Command {
	v := s.Values
	repository := fmt.Sprintf("%s@%s:%s:%s",
		ServerUser(s.Section), bracketed(v["server"]), cmp.Or(v["port"], "8007"), v["datastore"])
	args = append(args, "--repository", repository)
	if v["namespace"] != "" {
		args = append(args, "--ns", v["namespace"])
	}
	return transport.Command{
		Script: askServer, Argv: args, Timeout: listPatience, Keep: longestList,
		Stdin: []byte(s.passwordLine() + v["fingerprint"] + "\n"),
	}
}

func (s Source) listSnapshots(ctx context.Context, conn transport.Conn) ([]Backup, error) {
	out, err := outputOf(ctx, conn, s.client("snapshot", "list", "--output-format", "json"))
	if err != nil {
		return nil, fmt.Errorf("proxmox-backup-client: %w", err)
	}
	return s.parseSnapshots(out)
}

// Open reads the manifest of a backup on a Backup Server. That takes the key itself, and more rights than a list.
func (s Source) Open(ctx context.Context, conn transport.Conn, b Backup) error {
	_, err := s.file(ctx, conn, b, "index.json")
	return err
}

// Config reads the guest's config in a backup on a Backup Server.
func (s Source) Config(ctx context.Context, conn transport.Conn, b Backup) (string, error) {
	text, err := s.file(ctx, conn, b, map[string]string{"vm": "qemu-server.conf", "ct": "pct.conf"}[b.Kind])
	return string(text), err
}

func (s Source) file(ctx context.Context, conn transport.Conn, b Backup, name string) ([]byte, error) {
	c := s.client("restore", strings.TrimPrefix(b.Volume, s.ID+":backup/"), name, "-")
	if b.Key != "" {
		c.Argv = append(c.Argv, "--keyfd", "0")
		c.Stdin = append(c.Stdin, s.Key.Reveal()...)
	}
	return outputOf(ctx, conn, c)
}

type snapshotFile struct {
	Mode string `json:"crypt-mode"`
}

// parseSnapshots gives what ParseBackups would once the server is a storage. An unfinished backup has no size.
func (s Source) parseSnapshots(text []byte) (all []Backup, err error) {
	var listed []struct {
		Kind         string `json:"backup-type"`
		ID           string `json:"backup-id"`
		Time         int64  `json:"backup-time"`
		Size         int64
		Fingerprint  string
		Comment      string
		Files        []snapshotFile
		Verification verification
	}
	if err := json.Unmarshal(text, &listed); err != nil {
		return nil, fmt.Errorf("cannot parse the list of backups: %w", err)
	}
	for _, one := range listed {
		id, err := strconv.Atoi(one.ID)
		ofGuest := one.Kind == "vm" || one.Kind == "ct"
		if err != nil || !isGuestID(id) || one.Size <= 0 || !ofGuest {
			continue
		}
		b := Backup{Guest: id, Kind: one.Kind, Time: time.Unix(one.Time, 0), Size: one.Size, Key: one.Fingerprint}
		if b.Key == "" && slices.Contains(one.Files, snapshotFile{"encrypt"}) {
			b.Key = AnyKey
		}
		b.Notes = one.Comment
		b.Volume = fmt.Sprintf("%s:backup/%s/%d/%s", s.ID, b.Kind, id, b.Time.UTC().Format(time.RFC3339))
		all = append(all, one.Verification.of(b))
	}
	return all, nil
}
