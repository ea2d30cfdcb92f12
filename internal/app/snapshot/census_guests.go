package snapshot

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/pxrun/pxrun/internal/pve/storage"
)

var (
	diskNumber = lazy.Compile(`-disk-\d+`)
	ownDisk    = lazy.Compile(`([\w.-]+):(?:\d+/)?(?:vm|base|subvol)-\d+-disk-`)
)

func guestName(kind string, id int) string { return fmt.Sprint(kind, " ", id) }

// settingsOf are the options in a guest's config or in its backup, without what every restore renews.
func settingsOf(kind, text string) Fields {
	c, _ := guestconf.Archived(guest.Kind(kind), text)
	f := Fields{}
	for key, value := range c.Current {
		switchedOff := value == "0" && (key == "onboot" || key == "protection")
		if key != "vmgenid" && !switchedOff {
			f.set(key, diskNumber.ReplaceAllString(value, ""))
		}
	}
	return f
}

// addGuest also names what no backup holds.
func (c Census) addGuest(kind string, id int, text string) {
	f, file := settingsOf(kind, text), guest.ParseFile(text)
	for key, value := range file.Current {
		optsOut := key != "description" && guest.OptsOutOfBackups(key, config.ParseProperties(value, "volume"))
		if optsOut || strings.HasPrefix(key, "unused") {
			f["the data of "+key] = unique
		}
	}
	for name := range file.Snapshots {
		f["snapshot "+name] = present
	}
	if !maps.Equal(file.Current, file.Next) {
		f["pending changes"] = present
	}
	c[guestName(kind, id)] = f
}

// chosenBackups are those that a recovery takes by default, by the names of their guests.
func (s *Snapshot) chosenBackups() map[string]Backup {
	byVolume, byGuest := map[string]Backup{}, map[string][]storage.Backup{}
	for _, id := range slices.Sorted(maps.Keys(s.Backups)) {
		for i, b := range s.Backups[id].List {
			name, volume := guestName(b.Kind, b.Guest), fmt.Sprint(id, ":", i)
			byVolume[volume] = b
			byGuest[name] = append(byGuest[name], storage.Backup{
				Volume: volume, Guest: b.Guest, Kind: b.Kind, Time: b.Time, Size: b.Size,
				Verified: b.Verification == "ok", Damaged: b.Verification == "failed",
			})
		}
	}
	chosen := map[string]Backup{}
	for name, backups := range byGuest {
		if b, found := storage.Choose(backups, time.Time{}, false); found {
			chosen[name] = byVolume[b.Volume]
		}
	}
	return chosen
}

// unreduced are the fields that a guest would have after the restore of the real backup. A rehearsal restores a
// reduced config, so only what it has changed counts.
func (b Backup) unreduced(rehearsed Fields) Fields {
	reduced, whole := settingsOf(b.Kind, b.Config), Fields{}
	for _, key := range keysOf(b.Settings, rehearsed) {
		value := rehearsed[key]
		if value == reduced[key] || key == "smbios1" { // no task declares the UUID
			value = b.Settings[key]
		}
		if value != "" {
			whole[key] = value
		}
	}
	return whole
}

// outlivingStorages are those outside the cluster on which a guest has disks.
func (s *Snapshot) outlivingStorages(g Guest) (ids []string) {
	disks := ownDisk.FindAllStringSubmatch(g.Config, -1)
	for _, one := range storage.ParseStorages([]byte(s.Files["storage.cfg"])) {
		ownCeph := one.Type == "rbd" && one.Value("monhost") == ""
		used := slices.ContainsFunc(disks, func(m []string) bool { return m[1] == one.ID })
		if used && storage.Shared(one) && !ownCeph {
			ids = append(ids, one.ID)
		}
	}
	return ids
}
