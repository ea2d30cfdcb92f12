package ceph

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// setting is a temporary change of Ceph. A note in the monitors' store exists for as long as it may be in place, so any later run,
// from any machine, can tell it from an admin's setting and restore it.
type setting struct {
	key, note string
	// set and restore are scripts that call ceph through q; args are theirs.
	set, restore                      string
	args                              []string
	summary, reverting, state, byHand string
}

// cephFunction gives ceph a pipe of its own, because it leaves its standard error non-blocking.
const cephFunction = `q() {
	reply=$(` + ceph.Program + ` "$@" 2>&1 </dev/null)
	set -- $?
	printf '%s\n' "$reply"
	return "$1"
}
`

func (s setting) command(script string) transport.Command {
	return transport.Command{
		Script: cephFunction + "key=$1 note=$2; shift 2\n" + script,
		Argv:   append([]string{ceph.NotePrefix + s.key, s.note}, s.args...), Mutates: true, Timeout: 4 * time.Minute,
	}
}

// changes returns the change that makes the setting and the one that reverts it.
func (s setting) changes(host string) (set, restore module.Change) {
	do := s.command(`q config-key set "$key" "$note" && ` + s.set)
	undo := s.command(`q config-key exists "$key"; case $? in 0) ;; 2) exit 0;; *) exit 1;; esac` + "\n" + s.restore + ` && q config-key rm "$key"`)
	change := func(id, summary string, c transport.Command) module.Change {
		return module.Change{ID: host + id + s.key, Host: host, Action: module.Update, Summary: summary, Apply: func(ctx context.Context, t module.Target) error {
			if _, err := members.Exec(ctx, t, host, c); err != nil {
				return fmt.Errorf("%s: %s: %s", host, summary, said(err))
			}
			return nil
		}}
	}
	set, restore = change("/ceph-set/", s.summary, do), change("/ceph-restore/", s.reverting, undo)
	set.Inputs, restore.Inputs = s.args, s.args
	set.Undo = &module.Undo{
		Host: host, Summary: s.reverting, State: s.state, Command: undo, Anywhere: true, Apart: true,
		ByHand: s.byHand + "; ceph config-key rm " + ceph.NotePrefix + s.key,
	}
	restore.Undoes = []string{set.ID}
	return set, restore
}

var nooutSetting = setting{
	key: "noout", note: "set", set: "q osd set noout", restore: "q osd unset noout",
	summary: "set noout for the cluster", reverting: "unset noout for the cluster", state: "noout is set for the cluster", byHand: "ceph osd unset noout",
}

func (u *upgrade) ownsNoout() bool { return u.running.Notes[ceph.NotePrefix+nooutSetting.key] != "" }

// around returns the changes of a setting. It is reverted only once Ceph is healthy: a resumed run may find the last restart under way.
func (u *upgrade) around(s setting) (set, restore module.Change) {
	set, restore = s.changes(u.admin)
	revert := restore.Apply
	restore.Apply = func(ctx context.Context, t module.Target) error {
		if err := u.awaitHealthy(ctx, t); err != nil {
			return err
		}
		return revert(ctx, t)
	}
	return set, restore
}

// underNoout keeps Ceph from moving data during the restarts. A noout of someone else stays.
func (u *upgrade) underNoout(restarts []module.Change) []module.Change {
	set, unset := u.around(nooutSetting)
	guarded := lists.Map(append(restarts, unset), u.endingNoout)
	switch {
	case len(restarts) > 0 && !u.running.Map.Has("noout"):
		return append([]module.Change{set}, guarded...)
	case u.ownsNoout():
		return guarded
	}
	return restarts
}

// endingNoout makes a change unset noout if it fails while no OSD is away. The flag then protects nothing, and would keep Ceph from
// restoring the copies of the next disk that fails.
func (u *upgrade) endingNoout(c module.Change) module.Change {
	apply := c.Apply
	c.Apply = func(ctx context.Context, t module.Target) error {
		failure := apply(ctx, t)
		if failure == nil {
			return nil
		}
		now, err := u.readHealth(ctx, t)
		if err != nil || slices.ContainsFunc(now.Map.OSDs, func(o ceph.OSD) bool { return o.In && !o.Up }) {
			return failure
		}
		_, unset := nooutSetting.changes(u.admin)
		return members.RevertAfter(ctx, t, failure, unset)
	}
	return c
}

var ranksNote = lazy.Compile(`^max_mds=([1-9]\d*),allow_standby_replay=(true|false)$`)

// despiteWarnings is what tentacle demands for a change of max_mds while a metadata server has any health warning, even
// a muted or accepted one. Older releases accept the option too.
const despiteWarnings = " --yes-i-really-mean-it"

// restoreRanks refuses while metadata servers of two releases run, which ranks cannot be shared between.
const restoreRanks = `versions=$(q mds metadata) || exit 1
if [ "$(printf '%s\n' "$versions" | grep -o 'ceph version [0-9]*' | sort -u | wc -l)" -gt 1 ]; then
	echo "metadata servers of two releases run: finish the upgrade first" >&2; exit 1
fi
q fs set "$1" max_mds "$2"` + despiteWarnings + ` && q fs set "$1" allow_standby_replay "$3"`

// onOneRank reduces all file systems to one metadata server during the restarts. They share their standbys, so all go together.
func (u *upgrade) onOneRank(restarts []module.Change) []module.Change {
	var before, after []module.Change
	for _, fs := range u.running.Filesystems {
		key := "fs/" + fs.Name
		note, noted := u.running.Notes[ceph.NotePrefix+key]
		reduce := len(restarts) > 0 && (fs.MaxMDS > 1 || fs.Options.StandbyReplay)
		if !noted && !reduce {
			continue
		}
		if !noted {
			note = fmt.Sprintf("max_mds=%d,allow_standby_replay=%t", fs.MaxMDS, fs.Options.StandbyReplay)
		}
		was := ranksNote.FindStringSubmatch(note)
		if was == nil {
			u.refuse("", u.gate, fmt.Sprintf("cannot restore %s to %q", fs.Name, note), "a file system with at least one rank", "ceph config-key dump "+ceph.NotePrefix, "")
			continue
		}
		set, restore := u.around(setting{
			key: key, note: note, args: []string{fs.Name, was[1], was[2]},
			set: `q fs set "$1" allow_standby_replay false && q fs set "$1" max_mds 1` + despiteWarnings, restore: restoreRanks,
			summary: "reduce CephFS " + fs.Name + " to one metadata server", state: "CephFS " + fs.Name + " is reduced to one metadata server",
			reverting: fmt.Sprintf("restore max_mds %s and allow_standby_replay %s of CephFS %s", was[1], was[2], fs.Name),
			byHand:    fmt.Sprintf("ceph fs set %[1]s max_mds %[2]s; ceph fs set %[1]s allow_standby_replay %[3]s", fs.Name, was[1], was[2]),
		})
		if reduce {
			before = append(before, set)
		}
		after = append(after, restore)
	}
	return slices.Concat(before, restarts, after)
}
