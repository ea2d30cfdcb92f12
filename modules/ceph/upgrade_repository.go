package ceph

import (
	"regexp"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/safefile"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/releases"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// The former sources stay on the node, since an address may hold a password. apt ignores files that end in .bak.
const (
	backupSuffix = ".pxrun-ceph.bak"
	backups      = "/etc/apt/sources.list" + backupSuffix + " /etc/apt/sources.list.d/*" + backupSuffix
	// keepRepositories makes the switch permanent.
	keepRepositories = "rm -f " + backups
)

// rename replaces the name of a repository, such as ceph-reef, in a file of apt's sources.
type rename struct{ file, from, to string }

// repositoryRenames point Ceph's sources at a release. Server, suite and component stay, so a mirror stays a mirror.
func repositoryRenames(sources []pve.Source, release string) []rename {
	older := strings.Join(releases.Ceph[:len(releases.Ceph)-1].Names(), "|")
	releaseInPath := regexp.MustCompile(`[^/]/((ceph[-_])(?:pacific|` + older + `))\b`)
	var out []rename
	for _, s := range sources {
		if m := releaseInPath.FindStringSubmatch(s.URIs[0]); m != nil && m[1] != m[2]+release {
			out = append(out, rename{s.File, m[1], m[2] + release})
		}
	}
	return out
}

func switchRepositories(renames []rename) transport.Command {
	c := transport.Command{Mutates: true, Timeout: quickTimeout, Script: safefile.Script("switch the repositories", `while [ $# -gt 0 ]; do
	[ -e "$1`+backupSuffix+`" ] || replace "$1`+backupSuffix+`" '' '' '' "$1" <"$1" || exit 1
	rewrite "$1" sed -E "s,(://[^ ]+/)$2,\\1$3,g" "$1" || exit 1
	shift 3
done`)}
	for _, r := range renames {
		c.Argv = append(c.Argv, r.file, r.from, r.to)
	}
	return c
}

func restoreRepositories(host, release string) *module.Undo {
	return &module.Undo{
		Host: host, Summary: "restore Ceph's repository on " + host, State: host + " uses the repository of Ceph " + release,
		Command: transport.Command{Mutates: true, Timeout: quickTimeout, Script: safefile.Script("restore the repositories", `restored=
for f in `+backups+`; do
	[ -e "$f" ] || continue
	rewrite "${f%`+backupSuffix+`}" cat "$f" && rm "$f" || exit 1
	restored=yes
done
[ -n "$restored" ] || echo "`+module.UndoCaveat+`it stays as it is: it was not switched, or the installation has begun"`)},
	}
}
