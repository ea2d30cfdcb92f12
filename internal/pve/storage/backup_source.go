package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Source is a storage for backups as a task declares it. A node can read it without having it as a storage.
type Source struct {
	config.Section
	// Password is also the secret of a CephFS.
	Password, Key secret.String
	// On is the share that a directory lies on, if a task mounts one there.
	On Share
}

// Share is a file system on the network, in the terms of mount.
type Share struct{ Type, Source, Options, Path string }

// ErrNoFolder says that a storage's folder for backups does not exist.
var ErrNoFolder = errors.New("the storage has no folder for backups")

const exitNoFolder = 66

// listArchives prints the node's time zone in two lines, and then the files in the folder $1.
const listArchives = `[ -d "$1" ] || exit 66
cd "$1" || exit
date +%z
readlink /etc/localtime || echo
for f in vzdump-*; do [ ! -f "$f" ] || printf '%s\0' "$f"; done | xargs -0 -r stat -L -c '%s %Z %n' --`

// listShare runs in a mount namespace of its own: no other process sees the mount, and it ends with this one.
// The namespace follows the node's unmounts, so that it keeps no volume busy.
// mount.cifs takes its password from the environment, and mount.ceph from a file.
const listShare = `IFS= read -r PASSWD && export PASSWD || exit
printf %s "$PASSWD" | mount -n -t "$2" -o "$3" -- "$4" /mnt >&2 || exit
` + listArchives

// List lists the backups, and writes neither to the node nor to the storage.
func (s Source) List(ctx context.Context, conn transport.Conn) ([]Backup, error) {
	if s.Type == "pbs" {
		return s.listSnapshots(ctx, conn)
	}
	c, err := s.listing()
	if err != nil {
		return nil, err
	}
	c.Timeout, c.Keep, c.Own = listPatience, longestList, true
	out, err := outputOf(ctx, conn, c)
	return parseArchives(s.ID, string(out)), err
}

const longestList = 64 << 20

func outputOf(ctx context.Context, conn transport.Conn, c transport.Command) ([]byte, error) {
	r, err := conn.Run(ctx, c)
	switch {
	case err != nil:
		return nil, err
	case r.Exit == exitNoFolder:
		return nil, ErrNoFolder
	case r.Exit != 0:
		return nil, errors.New(cmp.Or(strings.Join(strings.Fields(string(r.Stderr)), " "), fmt.Sprint("exit ", r.Exit)))
	}
	return r.Stdout, nil
}

// IsFolder reports whether the storage is a folder that Proxmox VE does not mount itself.
func (s Source) IsFolder() bool { return s.Type == "dir" || s.Type == "btrfs" }

func (s Source) listing() (transport.Command, error) {
	share, folder := s.share(), backupFolder(s.Section)
	if s.IsFolder() {
		folder = strings.TrimPrefix(path.Join(s.Values["path"], folder), share.Path)
	}
	switch {
	case share.Type == "" && s.IsFolder():
		return transport.Command{Script: listArchives, Argv: []string{folder}}, nil
	case share.Type == "":
		return transport.Command{}, errors.New("the storage can be read only after it has been added to a cluster")
	}
	options := strings.Trim(share.Options+",ro", ",") // the last of two options counts
	if strings.HasPrefix(share.Type, "nfs") {
		options += ",fg,soft,retry=0,timeo=100,nolock" // locks would start rpc.statd
	}
	return transport.Command{
		Argv: []string{
			"unshare", "--mount", "--propagation", "slave", "sh", "-c", listShare, "sh",
			path.Join("/mnt", folder), share.Type, options, share.Source,
		},
		Stdin: []byte(s.passwordLine()),
	}, nil
}

func (s Source) passwordLine() string { return strings.TrimRight(s.Password.Reveal(), "\r\n") + "\n" }

// share is what Proxmox VE would mount (libpve-storage-perl 9.1.7: nfs_mount, cifs_mount and cephfs_mount).
func (s Source) share() Share {
	v := s.Values
	var options []string
	add := func(prefix, value string) {
		if value != "" {
			options = append(options, prefix+value)
		}
	}
	share := Share{Type: s.Type}
	switch {
	case s.Type == "nfs":
		share.Source = bracketed(v["server"]) + ":" + v["export"]
	case s.Type == "cifs":
		share.Source = "//" + bracketed(v["server"]) + "/" + v["share"] + v["subdir"]
		add("soft,username=", cmp.Or(v["username"], "guest,guest"))
		add("domain=", v["domain"])
		add("vers=", v["smbversion"])
	case s.Type == "cephfs" && v["monhost"] != "":
		share.Type = "ceph"
		share.Source = strings.Join(s.Section.List("monhost"), ",") + ":" + cmp.Or(v["subdir"], "/")
		add("name=", cmp.Or(v["username"], "admin"))
		add("fs=", v["fs-name"])
		if s.Password.Reveal() != "" {
			add("secretfile=", "/dev/stdin")
		}
	default:
		return s.On
	}
	add("", v["options"])
	share.Options = strings.Join(options, ",")
	return share
}

func bracketed(host string) string {
	if strings.Contains(host, ":") && !strings.HasPrefix(host, "[") {
		return "[" + host + "]"
	}
	return host
}

// parseArchives makes of the output of listArchives what ParseBackups would once the folder is a storage.
func parseArchives(storage, text string) (all []Backup) {
	offset, text, _ := strings.Cut(text, "\n")
	link, text, _ := strings.Cut(text, "\n")
	zone := zoneOf(offset, link)
	for line := range strings.Lines(text) {
		size, rest, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
		changed, file, _ := strings.Cut(rest, " ")
		name, isArchive := nameOfArchive(file)
		b := Backup{Guest: name.guest(), Kind: name.kind(), Volume: storage + ":backup/" + file, Size: wholeOf(size)}
		if !isArchive || b.Guest == 0 || b.Kind == "" {
			continue
		}
		at, dated := name.time(zone)
		if !dated {
			at = time.Unix(wholeOf(changed), 0)
		}
		b.Time, b.Undated = at, !dated
		all = append(all, b)
	}
	return all
}

// zoneOf prefers the zone that /etc/localtime names, which knows of summer time.
func zoneOf(offset, link string) *time.Location {
	_, name, named := strings.Cut(link, "zoneinfo/")
	if zone, err := time.LoadLocation(name); err == nil && named {
		return zone
	}
	now, _ := time.Parse("-0700", offset) // else it is UTC
	_, seconds := now.Zone()
	return time.FixedZone("", seconds)
}

// wholeOf reads a size, a time or an ID, which Perl may put in quotes. It is 0 for anything else.
func wholeOf[T ~string | ~[]byte](text T) int64 {
	if n, err := strconv.ParseFloat(strings.Trim(string(text), `"`), 64); err == nil && n > 0 && n < 1<<56 {
		return int64(n)
	}
	return 0
}

// TimedOut reports whether a list has used up its time.
func TimedOut(err error) bool {
	_, is := errors.AsType[*transport.TimeoutError](err)
	return is
}
