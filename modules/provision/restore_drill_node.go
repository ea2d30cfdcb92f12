package provision

import (
	_ "embed"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/shellfile"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// drillCopy is a restored guest, as its record on the node describes it. The record is a folder named after the original:
//
//	copy   "ID STORAGE MARK", written before anything is made
//	job    the script that restores, with its log and, while the restore runs, its pid
//	ended  exists once the job has run to its end
type drillCopy struct {
	node, storage string
	of, id        int
	// mark is the copy's description, with a random part. A guest without it is never touched.
	mark string
}

const drillRecords = "/var/lib/pxrun/restore-drill"

func (c drillCopy) changeID() string {
	return fmt.Sprintf("%s/restore_drill/%d/%s", c.node, c.of, c.storage)
}

// script is a command about the copy: $d is its record, and $unit the unit of its job.
func (c drillCopy) script(body string, args ...string) transport.Command {
	head := fmt.Sprintf("d=%s/%d unit=pxrun-restore-drill-%[2]d\n", drillRecords, c.of)
	return transport.Command{Script: head + drillFuncs + body, Argv: args}
}

const drillFuncs = `busy() { systemctl is-active --quiet "$unit"; }
die() { echo "$*" >&2; exit 1; }
`

// drillClaims prints the files that know the ID $1. HA would start a copy under it, permissions would open it to others, and
// its removal would delete them.
//
//go:embed restore_drill_claims.sh
var drillClaims string

// drillProbe prints a node's free memory, its records, and what claims an ID.
func drillProbe(id int) transport.Command {
	return transport.Command{Argv: []string{strconv.Itoa(id)}, Script: drillClaims + pve.MemoryScript + ` || exit 1
for f in ` + drillRecords + `/*/copy; do
	if [ -s "$f" ]; then read -r id storage mark <"$f" && f=${f%/copy} && echo "copy ${f##*/} $id $storage" || exit 1; fi
done
files=$(claims "$1") || { echo "/etc/pve cannot be read" >&2; exit 1; }
for f in $files; do echo "claim /etc/pve/$f"; done`}
}

// drillNode is the answer to drillProbe.
type drillNode struct {
	memory int64
	copies []drillCopy
	claims []string
}

func parseDrillNode(node, text string) (n drillNode, err error) {
	_, n.memory, _ = pve.ParseMemory(text)
	for line := range strings.Lines(text) {
		switch word, rest, _ := strings.Cut(strings.TrimSpace(line), " "); word {
		case "copy":
			c := drillCopy{node: node}
			_, err = fmt.Sscan(rest, &c.of, &c.id, &c.storage)
			n.copies = append(n.copies, c)
		case "claim":
			n.claims = append(n.claims, rest)
		}
		if err != nil {
			return n, fmt.Errorf("unexpected line %q (check: ls -R %s): %w", line, drillRecords, err)
		}
	}
	return n, nil
}

// drillJob restores and strips the copy in one go, whatever becomes of pxrun. pvesh's exit status says nothing about its
// task: the mark does. A failed restore of a VM leaves a stub without the mark. It is the job's own if the job's task says so,
// since a task starts only after it has taken the ID (qemu-server 9.2.6, API2/Qemu.pm, create_vm).
//
//go:embed restore_drill_job.sh
var drillJob string

// restoring writes the record and starts the job.
func (c drillCopy) restoring(b drillBackup, p url.Values) transport.Command {
	argv := []string{"pvesh", "create", "/nodes/" + c.node + "/" + b.kind.API()}
	for _, key := range slices.Sorted(maps.Keys(p)) {
		argv = append(argv, "--"+key, p.Get(key))
	}
	job := fmt.Sprintf("cd %s/%d || exit 1\nexport LC_ALL=C.UTF-8\nconf=%s unwanted=%s\nset -- %s\n%s", drillRecords, c.of,
		transport.Words([]string{c.file(b.kind)}), transport.Words([]string{b.unwanted()}), transport.Words(argv), drillJob)
	command := c.script(drillClaims+`files=$(claims "$1") || die "/etc/pve cannot be read"
[ -z "$files" ] || die "the ID $1 is now in use: see" $files "in /etc/pve"
mkdir -p "${d%/*}" && mkdir -m 700 "$d" && printf %s "$4" >"$d/job" || exit 1
echo "$1 $2 $3" >"$d/new" && sync "$d/new" && mv "$d/new" "$d/copy" && sync "$d/copy" "$d" || exit 1
systemd-run --quiet --collect --unit="$unit" /bin/sh "$d/job"`, strconv.Itoa(c.id), c.storage, c.mark, job)
	command.Mutates = true
	return command
}

func (c drillCopy) file(kind guest.Kind) string {
	return guest.ConfigFile(c.node, guest.Guest{Kind: kind, ID: c.id})
}

// drillBusy is the exit status of outcome while the job runs.
const drillBusy = 75

// outcome prints the configuration of the finished copy, or else the end of the job's log.
func (c drillCopy) outcome(kind guest.Kind) transport.Command {
	return c.script(`if busy; then tail -n 1 "$d/log" 2>/dev/null; exit `+strconv.Itoa(drillBusy)+`; fi
[ -e "$d/ended" ] && grep -qsxF "#$2" "$1" && grep -q '^[a-z]' "$1" && exec cat "$1"
grep -v 'UPID:' "$d/log" | tail -n 6
exit 1`, c.file(kind), c.mark)
}

// drillRemove aborts the job, and removes the guest if it has the mark. It waits for ten minutes in all. A restore frees its
// volumes when it is aborted; it is not signalled before its task has begun, which would leave a stub of nobody's.
var drillRemove = shellfile.Fill(drillRemoveFile)

//go:embed restore_drill_remove.sh
var drillRemoveFile string

// removal is safe to run at any moment, and twice.
func (c drillCopy) removal() transport.Command {
	command := c.script(drillRemove, module.UndoCaveat)
	command.Mutates, command.Timeout = true, 30*time.Minute
	return command
}
