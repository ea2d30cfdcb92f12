// Package shares has shell text that keeps commands from waiting for a network file system whose server is gone.
package shares

import (
	_ "embed"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/base/shellfile"
)

// kinds are the types of shares, as alternatives for both case and sed.
const kinds = "nfs|nfs4|cifs|smb3|ceph|glusterfs|davfs|9p|ocfs2|gfs2|" +
	"fuse.ceph|fuse.ceph-fuse|fuse.glusterfs|fuse.sshfs|fuse.s3fs|fuse.rclone"

// Is reports whether a type of file system has a server.
func Is(kind string) bool { return slices.Contains(strings.Split(kinds, "|"), kind) }

// IsShare defines `is_share TYPE`, for a type of /proc/mounts.
const IsShare = `is_share() {
	case $1 in ` + kinds + `) ;; *) return 1 ;; esac
}
`

//go:embed generator.sh
var generatorFile string

// generator runs systemd-fstab-generator as a boot does: with no share mounted. Only its own namespace loses them.
var generator = shellfile.Fill(generatorFile, "is_share", IsShare) + "\n"

//go:embed reload.sh
var reload string

// PastDead defines `past_dead_shares COMMAND…`, for commands that may make systemd reload. Its generator looks at
// each mount point of /etc/fstab, and a dead one blocks systemd for 90 s. If there is one, the generator is wrapped
// until the last such command has ended (ADR 108). A generator that the admin has replaced or masked is left alone.
var PastDead = IsShare + "generator_text() { printf %s " + shellescape.Quote(generator) + "; }\n" + reload

// Systemctl is a script that runs systemctl with a verb that reloads systemd, such as daemon-reload or enable.
func Systemctl(args ...string) string {
	command := "systemctl " + shellescape.QuoteCommand(args)
	title, _, _ := strings.Cut(command, "\n")
	return "# " + title + "\n" + PastDead + "past_dead_shares " + command
}
