package controller

import (
	"slices"

	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// After a failed run, users often apply the runbook again instead of resuming. That later run replaces the failed one,
// whose resume would only repeat old work, if
//
//  1. it has succeeded,
//  2. it used the same runbook of the same site,
//  3. its --tags, --skip-tags and --only selected at least the same tasks, and
//  4. it covered the same hosts, with arguments that select the same work.
//
// mayReplace checks the first three points in the metadata. Only then are the journals loaded for coversWork.

func hasSucceeded(m journal.Meta) bool { return m.Ended != nil && isSuccess(m.Ended.Status) }

// ReplacedBy returns the ID of a later, successful run that has done the work of an unfinished run; "" if there is none.
func ReplacedBy(store *journal.Store, run journal.Meta) string {
	ids, err := store.IDs()
	if err != nil || hasSucceeded(run) {
		return ""
	}
	var old *journal.Record
	for _, id := range lists.Filter(ids, func(id string) bool { return id > run.ID }) {
		info, err := store.Info(id)
		if err != nil || !mayReplace(info.Meta, run) {
			continue
		}
		if old == nil {
			if old, err = store.Load(run.ID); err != nil {
				return "" // a resume reports the unreadable journal
			}
		}
		if later, err := store.Load(id); err == nil && coversWork(later, old) {
			return id
		}
	}
	return ""
}

func (c *Controller) refuseReplaced(store *journal.Store, run journal.Meta) error {
	later := ReplacedBy(store, run)
	if later == "" {
		return nil
	}
	return Invalid("run %s cannot be resumed: the later run %s of %s has succeeded on the same hosts.\n"+
		"To repeat the work, start a new run. To list the remaining temporary changes: pxrun release%s", run.ID, later, run.Runbook, c.Flags)
}

// mayReplace reports whether later is a successful run of the same runbook that selected at least the tasks of old.
func mayReplace(later, old journal.Meta) bool {
	if !hasSucceeded(later) || !later.Created.After(old.Created) || !sameProgram(later, old) {
		return false
	}
	return selectsAll(later.Tags, old.Tags) && selectsAll(later.Only, old.Only) && containsAll(old.SkipTags, later.SkipTags)
}

// sameProgram reports whether the later run a used the same runbook or script of the same site as the old run b.
func sameProgram(a, b journal.Meta) bool {
	if a.Command != b.Command || a.Runbook != b.Runbook || !sameMachines(a, b) {
		return false
	}
	scriptA, scriptB := a.Extra[extraScript], b.Extra[extraScript]
	if scriptA != scriptB && scriptA != "" && scriptB != "" { // a record from the nodes may lack the path
		return false
	}
	sameFiles := includesSiteFiles(a.Files, b.Files) || includesSiteFiles(b.Files, a.Files)
	// a needs all variable files of b, because such a file may give the same host names other addresses.
	return sameFiles && containsAll(a.VarFiles, b.VarFiles)
}

// includesSiteFiles reports whether each file of part is in all, by itself or through its folder.
func includesSiteFiles(all, part []string) bool {
	for _, file := range part {
		if !shareFiles(all, []string{file}) {
			return false
		}
	}
	return true
}

// selectsAll reports whether a selection includes another one. An empty selection means everything.
func selectsAll(later, old []string) bool {
	return len(later) == 0 || (len(old) > 0 && containsAll(later, old))
}

func containsAll(all, part []string) bool { return len(except(part, all)) == 0 }

func except(all, unwanted []string) []string {
	sorted := slices.Sorted(slices.Values(unwanted))
	return lists.Filter(all, func(item string) bool {
		_, found := slices.BinarySearch(sorted, item)
		return !found
	})
}
