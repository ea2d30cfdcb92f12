package provision

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/safefile"
	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// restoreWait bounds one restore.
const restoreWait = 72 * time.Hour

// restoreMark follows the mark of a restored guest that is not finished. It says what its end has to do.
type restoreMark struct {
	backup                              string
	recovery, start, onboot, protection bool
	// lacks lists the slots whose data is not in the backup. A recovery keeps them in its record instead.
	lacks string
}

var restoreMarkForm = lazy.Compile(`^ It comes from (.+) \(([a-z ]*)\)\.(?:` + guest.MissingDataForm + `)?`)

func (m *restoreMark) words() map[string]*bool {
	return map[string]*bool{"recovery": &m.recovery, "start": &m.start, "onboot": &m.onboot, "protection": &m.protection}
}

func (m restoreMark) String() string {
	words := m.words()
	maps.DeleteFunc(words, func(_ string, set *bool) bool { return !*set })
	text := fmt.Sprintf(" It comes from %s (%s).", m.backup, strings.Join(slices.Sorted(maps.Keys(words)), " "))
	if m.lacks != "" {
		text += guest.MissingDataNote(m.lacks)
	}
	return text
}

func restoreMarkOf(c guestconf.Config, id int) (m restoreMark, restored bool) {
	_, after, _ := strings.Cut(c.Next["description"], guest.Mark(id))
	found := restoreMarkForm.FindStringSubmatch(after)
	if found == nil {
		return m, false
	}
	m.backup, m.lacks = found[1], found[3]
	for word, set := range m.words() {
		*set = slices.Contains(strings.Fields(found[2]), word)
	}
	return m, true
}

// restoreNote is in /etc/pve from before a restore begins until the guest is whole. Proxmox VE writes the config, and so
// the mark, only at the end: until then the note tells whose the stub is.
type restoreNote struct {
	Guest  int    `json:"guest"`
	Node   string `json:"node"`
	Backup string `json:"backup"`
	// Then and Moves are those of guestconf.Restoration.
	Then  map[string]string `json:"then,omitempty"`
	Moves map[string]string `json:"moves,omitempty"`

	staleDrives []string
}

func notePath(id string) string { return "/etc/pve/priv/pxrun-restore-" + id + ".json" }

// readNotes reads the note of a guest, or with the ID "*" all.
func readNotes(ctx context.Context, t module.Target, node, id string) (map[int]*restoreNote, error) {
	all, err := readShared[*restoreNote](ctx, t, node, notePath(id))
	notes := map[int]*restoreNote{}
	for _, note := range all {
		notes[note.Guest] = note
	}
	return notes, err
}

// readShared reads the JSON files in /etc/pve/priv that match a pattern.
func readShared[T any](ctx context.Context, t module.Target, node, pattern string) (all []T, err error) {
	r, err := runOn(ctx, t, node, transport.Command{
		Script: `cd /etc/pve/priv && for f in $1; do [ ! -e "$f" ] || cat "$f" || [ ! -e "$f" ] || exit; done`, Argv: []string{pattern},
	})
	for d := json.NewDecoder(bytes.NewReader(r.Stdout)); err == nil && d.More(); {
		var one T
		if err = d.Decode(&one); err == nil {
			all = append(all, one)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", pattern, err)
	}
	return all, nil
}

// writeShared replaces a JSON file in /etc/pve, or with nil removes it.
func writeShared(ctx context.Context, t module.Target, node, path string, value any) (err error) {
	c := transport.Command{Argv: []string{"rm", "-f", path, path + ".new"}}
	if value != nil {
		if c.Stdin, err = json.Marshal(value); err != nil {
			return err
		}
		c.Script = safefile.WriteRecord(c.Stdin)
		c.Argv = []string{path}
	}
	_, err = members.Run(ctx, t, node, "update "+path, c)
	return err
}

// stubForm matches the config of a restore that runs or has failed. From a Backup Server it has no final newline.
var stubForm = lazy.Compile(`^(\s|(memory: 128|lock: create)(\n|$))*$`)

// halfRestored reports whether a guest is one that a restore may be making.
func halfRestored(g guest.Guest, text string) bool {
	_, restored := restoreMarkOf(guestconf.Parse(g.Kind, text), g.ID)
	return restored || stubForm.MatchString(text)
}

// comeBack restores the guest, unless the restore of an earlier run turns out to do so.
func (l *lifecycle) comeBack(ctx context.Context, t module.Target, note restoreNote, call api.Call) error {
	id := strconv.Itoa(l.ID)
	notes, err := readNotes(ctx, t, note.Node, id)
	if err != nil {
		return module.Untouched(err)
	}
	if begun := notes[l.ID]; begun != nil {
		if made, err := l.settleRestore(ctx, t, begun.Node); err != nil {
			return err
		} else if made {
			return l.makeWhole(ctx, t, begun)
		}
	}
	if err := note.freeStaleDrives(ctx, t); err != nil {
		return err
	}
	if err := writeShared(ctx, t, note.Node, notePath(id), note); err != nil {
		return err
	}
	failed := l.callCreation(ctx, t, note.Node, call)
	if _, ended := errors.AsType[*api.Error](failed); !ended {
		if failed != nil { // it may go on
			return failed
		}
		return l.makeWhole(ctx, t, &note)
	}
	if api.Says(failed, id+" already exists", "config file already exists") { // so the stub is not this call's
		return errors.Join(failed, writeShared(ctx, t, note.Node, notePath(id), nil))
	}
	if made, err := l.settleRestore(ctx, t, note.Node); made || err != nil {
		return errors.Join(failed, err)
	}
	return errors.Join(failed, writeShared(ctx, t, note.Node, notePath(id), nil))
}

// settleRestore waits for the end of the tasks about the guest, and removes the stub of a restore that has failed.
func (l *lifecycle) settleRestore(ctx context.Context, t module.Target, node string) (made bool, err error) {
	err = members.WaitForWork(ctx, t, fmt.Sprintf("the restore of guest %d has finished", l.ID), restoreWait, func(ctx context.Context) error {
		if active, err := l.beingMade(ctx, t, node); active || err != nil {
			return cmp.Or[error](err, members.Working("the Proxmox VE task is still running"))
		}
		return nil
	})
	if err != nil {
		return false, err
	}
	now, err := observe(ctx, t, l.ID)
	switch {
	case errors.Is(err, errGone):
		return false, nil
	case err != nil:
		return false, err
	case !halfRestored(now.Guest, now.text):
		return false, fmt.Errorf("%s was created by someone else in the meantime, so pxrun does not change it", now)
	case now.Unfinished && !creationLock(now.Guest):
		return true, nil
	}
	return false, l.discard(ctx, t, now)
}

// makeWhole does what the call of a restore cannot do. It can be repeated.
func (l *lifecycle) makeWhole(ctx context.Context, t module.Target, note *restoreNote) error {
	now, err := observe(ctx, t, l.ID)
	if err != nil {
		return err
	}
	if len(note.Then) > 0 {
		err = callPatiently(ctx, t, now.Node, configCall(now.Guest, parameters(note.Then)))
	}
	for _, v := range now.Volumes {
		if to := note.Moves[v.Key]; to != "" && to != v.Storage && err == nil {
			move := guestCall(http.MethodPost, now.Guest, url.Values{"disk": {v.Key}, "storage": {to}, "delete": {"1"}}, "move_disk")
			move.Timeout = restoreWait
			err = callPatiently(ctx, t, now.Node, move)
		}
	}
	if err != nil {
		return err
	}
	return writeShared(ctx, t, now.Node, notePath(strconv.Itoa(l.ID)), nil)
}
