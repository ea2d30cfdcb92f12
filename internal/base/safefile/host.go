// Package safefile replaces files, on hosts and on this machine. The new content is on the disk before it takes the old
// one's name, the new name is on the disk before the call returns, and the file keeps its owner, mode, ACL and extended
// attributes. On a host, nothing is written below a mount point that is not mounted.
package safefile

import (
	_ "embed"
	"io/fs"
	"strconv"

	"github.com/pxrun/pxrun/internal/base/shares"
)

// Unmounted defines the shell function `unmounted DIR`. It succeeds if DIR is at or below a mount point where nothing is
// mounted, and $bare is then that mount point. Mount points are /etc/pve, and those of /etc/fstab, mount units,
// storages and ZFS data sets. $real is DIR with links resolved. The function also sets at, from, key and node.
// It sees through bind mounts. With $real set, `bare_data_set DIR` asks about data sets alone.
// `data_sets` prints mounted, canmount, keystatus and mountpoint, and `key_locations SECONDS` name and keylocation.
var Unmounted = shares.IsShare + unmounted

//go:embed unmounted.sh
var unmounted string

//go:embed replace.sh
var replacing string

// Functions defines these shell functions, besides that of Unmounted. All paths are absolute.
//
//	mounted DIR                            fails with a message if DIR is unmounted
//	settle DIR                             puts the names in DIR on the disk
//	inherit OLD NEW [OWNER]                gives NEW the owner, mode, ACL and extended attributes of OLD
//	replace FILE [SIZE MODE OWNER LIKE]    replaces FILE, or a link there, by standard input
//	rewrite FILE COMMAND…                  replaces FILE, or what it links to, by the text that COMMAND prints
//
// Each optional argument may be empty. An input without SIZE bytes, as after a lost connection, changes nothing. MODE is
// octal, and holds only for a new file if it begins with "new=". OWNER is USER:GROUP, and either may be empty. The file
// inherits from LIKE, which is FILE by default. It is prepared in a private folder, so that nobody can open it while its
// permissions change.
var Functions = Unmounted + replacing

// Unloaded is the last line of a daemon's file until the daemon has read it. The file of a run that was cut in between
// is not the wanted one, so the next run writes and reloads it again.
const Unloaded = "# pxrun has yet to have this file reloaded.\n"

// Script is a shell script that may call Functions. Traces and errors show its title.
func Script(title, body string) string { return "# " + title + "\n" + Functions + body }

// NoAccess stands for the mode 0000, since an fs.FileMode of 0 means that no mode is given.
const NoAccess = fs.ModeIrregular

// specialBits are the bits of a mode that Go numbers otherwise than the kernel.
var specialBits = [...]struct {
	bit  uint64
	mode fs.FileMode
}{{0o4000, fs.ModeSetuid}, {0o2000, fs.ModeSetgid}, {0o1000, fs.ModeSticky}}

// ParseMode reads a mode in octal digits.
func ParseMode(text string) (fs.FileMode, bool) {
	bits, err := strconv.ParseUint(text, 8, 12)
	if err != nil {
		return 0, false
	}
	if bits == 0 {
		return NoAccess, true
	}
	mode := fs.FileMode(bits).Perm()
	for _, special := range specialBits {
		if bits&special.bit != 0 {
			mode |= special.mode
		}
	}
	return mode, true
}

// FormatMode writes a mode in four octal digits.
func FormatMode(mode fs.FileMode) string {
	bits := uint64(mode.Perm())
	for _, special := range specialBits {
		if mode&special.mode != 0 {
			bits |= special.bit
		}
	}
	return strconv.FormatUint(0o10000|bits, 8)[1:]
}
