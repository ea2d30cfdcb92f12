package storage

import (
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/lazy"
)

// These follow archive_info and get_subdir_files of libpve-storage-perl 9.1.7.
var (
	archiveEnding = lazy.Compile(`\.(tgz|(tar|vma)(\.(gz|lzo|zst|bz2))?)$`)
	archiveKind   = lazy.Compile(`^vzdump-(qemu|lxc|openvz)-.`)
	archiveGuest  = lazy.Compile(`-([1-9]\d{2,8})-.`)
	archiveTime   = lazy.Compile(`\d{4}_\d\d_\d\d-\d\d_\d\d_\d\d`)
	standardName  = lazy.Compile(`^vzdump-\w+-\d+-\d{4}_\d\d_\d\d-\d\d_\d\d_\d\d$`)
)

// archiveName is the name of a backup's file, without its ending.
type archiveName string

func nameOfArchive(file string) (name archiveName, isArchive bool) {
	return archiveName(archiveEnding.ReplaceAllString(path.Base(file), "")), archiveEnding.MatchString(file)
}

// kind is "" for a name under which Proxmox VE restores nothing.
func (n archiveName) kind() string {
	switch {
	case !archiveKind.MatchString(string(n)):
		return ""
	case strings.HasPrefix(string(n), "vzdump-qemu-"):
		return "vm"
	}
	return "ct"
}

func (n archiveName) guest() (id int) {
	if found := archiveGuest.FindStringSubmatch(string(n)); found != nil {
		id, _ = strconv.Atoi(found[1]) // nine digits at most
	}
	return id
}

func (n archiveName) time(zone *time.Location) (time.Time, bool) {
	at, err := time.ParseInLocation("2006_01_02-15_04_05", archiveTime.FindString(string(n)), zone)
	return time.Unix(at.Unix(), 0), err == nil
}

// redate corrects the times of renamed archives, which Proxmox VE dates by their inodes: a copy of an old one would
// pass for the newest.
func redate(all []Backup) {
	for i, b := range all {
		name, isArchive := nameOfArchive(b.Volume)
		if !isArchive || standardName.MatchString(string(name)) {
			continue
		}
		at, dated := name.time(time.UTC)
		all[i].Undated = !dated
		if dated {
			all[i].Time = at.Add(shiftNear(all, at))
		}
	}
}

// shiftNear is what the node's time zone adds to the time in a name, as the nearest standard name shows.
func shiftNear(all []Backup, at time.Time) (shift time.Duration) {
	var nearest time.Time
	for _, b := range all {
		if b.Time.Sub(at).Abs() >= nearest.Sub(at).Abs() {
			continue
		}
		name, _ := nameOfArchive(b.Volume)
		if named, dated := name.time(time.UTC); dated && standardName.MatchString(string(name)) {
			nearest, shift = b.Time, b.Time.Sub(named)
		}
	}
	return shift
}
