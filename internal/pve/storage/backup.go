package storage

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Backup is a backup of a guest on a storage.
type Backup struct {
	Guest  int
	Volume string
	Time   time.Time
	// Size is that of the archive, which may be compressed.
	Size int64
	// Kind is "vm" or "ct".
	Kind string
	// Verified and Damaged are the result of the last verification by a Backup Server, if there was one.
	Verified, Damaged bool
	// Key is the fingerprint of the key of an encrypted backup, or AnyKey.
	Key string
	// Notes is the first line of its notes.
	Notes string
	// Undated is an archive whose name has no time. Time is when its file was changed, so it may be much older.
	Undated bool
}

// AnyKey stands for a key whose fingerprint is not known, as in storage.cfg.
const AnyKey = "1"

// ListTimeout bounds the list of a storage's backups, which may have to be mounted first, or hang.
const ListTimeout = api.ProxyPatience + listPatience

// listPatience outlasts the two minutes that Proxmox VE gives a Backup Server for its list.
const listPatience = 135 * time.Second

// ReadBackups lists the backups on a storage. The node must be the one that conn leads to.
func ReadBackups(ctx context.Context, conn transport.Conn, node, id string) ([]Backup, error) {
	call := api.Get(api.Join("/nodes", node, "storage", id, "content"), url.Values{"content": {"backup"}})
	call.Timeout = ListTimeout
	var answer json.RawMessage
	if err := api.Do(ctx, conn, call, &answer); err != nil {
		return nil, err
	}
	return ParseBackups(answer)
}

// ParseBackups reads the API's list of a storage's content. It leaves out what a Backup Server has not finished, which
// is listed with the size 1 (libpve-storage-perl 9.1.7, PBSPlugin.pm, list_volumes).
func ParseBackups(text []byte) ([]Backup, error) {
	var raw []struct {
		Volid  string          `json:"volid"`
		CTime  json.RawMessage `json:"ctime"`
		Size   json.RawMessage `json:"size"`
		Format string          `json:"format"`
		VMID   json.RawMessage `json:"vmid"`

		Subtype      string
		Notes        any // Perl may give a number
		Encrypted    json.RawMessage
		Verification verification
	}
	if err := json.Unmarshal(text, &raw); err != nil {
		return nil, fmt.Errorf("cannot parse the list of backups: %w", err)
	}
	var out []Backup
	for _, b := range raw {
		id, made, size := int(wholeOf(b.VMID)), wholeOf(b.CTime), wholeOf(b.Size)
		unfinished := size == 1 && strings.HasPrefix(b.Format, "pbs-")
		misnamed := b.Subtype == "unknown" // Proxmox VE cannot restore it
		if !isGuestID(id) || made == 0 || unfinished || misnamed {
			continue
		}
		name, _ := nameOfArchive(b.Volid)
		kind := cmp.Or(name.kind(), "vm")
		if b.Subtype == "lxc" || b.Format == "pbs-ct" {
			kind = "ct"
		}
		notes, _ := b.Notes.(string)
		out = append(out, b.Verification.of(Backup{
			Guest: id, Volume: b.Volid, Time: time.Unix(made, 0), Size: size, Kind: kind,
			Key: strings.Trim(string(b.Encrypted), `"`), Notes: notes,
		}))
	}
	redate(out)
	return out, nil
}

// isGuestID is false for the other numbers under which a Backup Server may keep backups.
func isGuestID(id int) bool { return id >= 100 && id <= 999_999_999 }

// newerFirst orders backups. One whose age is not known counts as older than all others.
func newerFirst(a, b Backup) int {
	switch {
	case a.Undated == b.Undated:
		return b.Time.Compare(a.Time)
	case a.Undated:
		return 1
	}
	return -1
}

// Newest is the newest backup of each guest.
func Newest(all []Backup) map[int]Backup {
	out := map[int]Backup{}
	for _, b := range all {
		if old, there := out[b.Guest]; !there || newerFirst(b, old) < 0 {
			out[b.Guest] = b
		}
	}
	return out
}

// ParseBackupJobs reads jobs.cfg. Comments, and nothing else, are percent-encoded there (libpve-common-perl 8 and 9, Job/Registry.pm).
func ParseBackupJobs(text []byte) []config.Section {
	jobs, _ := config.ParseSections(text)
	for _, job := range jobs {
		if comment, ok := job.Values["comment"]; ok {
			job.Values["comment"] = config.DecodeText(comment)
		}
	}
	return jobs
}

// backupFlags are the boolean options of backup jobs, with the value that they have when they are not set.
var backupFlags = map[string]string{
	"enabled": "1", "remove": "1", "stdexcludes": "1", "all": "0", "protected": "0", "repeat-missed": "0", "stop": "0",
}

// backupNormal is what options are when a job does not name them.
var backupNormal = map[string]string{"mode": "snapshot", "compress": "0"}

// CompareBackup says in which of the wanted options a backup job differs. remove names options that should not be there.
func CompareBackup(have config.Section, want map[string]string, remove []string) []Difference {
	if !have.Is("all") { // "all 0" selects nothing, so it need not go
		remove = slices.DeleteFunc(slices.Clone(remove), func(option string) bool { return option == "all" })
	}
	return differences(have, want, remove, sameBackupOption)
}

// DiffBackup is CompareBackup for the values of an object, of which the empty ones must not be set.
func DiffBackup(have, want object.Values) (diffs []object.Difference) {
	set, remove := map[string]string{}, []string(nil)
	for option, value := range want {
		if value == "" {
			remove = append(remove, option)
		} else {
			set[option] = value
		}
	}
	for _, d := range CompareBackup(config.Section{Values: have}, set, remove) {
		diffs = append(diffs, object.Difference{Name: d.Option, Have: d.Have, Want: d.Want})
	}
	return diffs
}

func sameBackupOption(have config.Section, option, want string) bool {
	if option == "quiet" { // pvesh takes it for its own flag, and every job runs quietly (pve-manager 9.2.11, Jobs/VZDump.pm)
		return config.Flag(want) == "1" || config.Flag(want) == "0"
	}
	if normal, known := backupNormal[option]; known && have.Value(option) == "" {
		return want == normal
	}
	return sameValue(have, option, want, backupFlags)
}

// Covered lists the guests that a backup job backs up, sorted. Guests that the job names and that are not there are not in
// it. A pool takes precedence over IDs and IDs over all; exclusions apply to all only (pve-manager 8.4 to 9.2.11, VZDump.pm, get_included_guests).
func Covered(job config.Section, guests []pve.Guest, pools map[string][]int) []int {
	named, excluded := job.List("vmid"), job.List("exclude")
	members := pools[job.Values["pool"]]
	var out []int
	for _, g := range guests {
		id, err := strconv.Atoi(g.ID)
		if err != nil || job.Values["node"] != "" && job.Values["node"] != g.Node {
			continue
		}
		var covered bool
		switch {
		case job.Values["pool"] != "":
			covered = slices.Contains(members, id)
		case len(named) > 0:
			covered = slices.Contains(named, g.ID)
		default:
			covered = job.Is("all") && !slices.Contains(excluded, g.ID)
		}
		if covered {
			out = append(out, id)
		}
	}
	slices.Sort(out)
	return out
}

// TooOld judges the age of a guest's newest backup, which was made at the given time, or never if that is zero. It says what is
// wrong, or returns "".
func TooOld(guest int, made, now time.Time, limit time.Duration) string {
	switch age := now.Sub(made); {
	case made.IsZero():
		return fmt.Sprintf("guest %d has no backup", guest)
	case age > limit:
		shown := cmp.Or(age.Truncate(time.Minute), age.Truncate(time.Second))
		return fmt.Sprintf("the newest backup of guest %d is %s old", guest, humanize.Span(shown))
	}
	return ""
}
