package notify

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/outbox"
	"github.com/pxrun/pxrun/internal/app/summary"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
)

const (
	// roomForRows leaves a quarter of what the outbox stores for the rest of a message.
	roomForRows = outbox.MaxBody * 3 / 4
	// longestRow keeps one machine's error from taking the room of all others.
	longestRow = 400
)

// patchedTotal precedes the advice and the rows. If a service takes only the start of a message, it still has the true counts, and the
// command for the rest.
func (t *tracker) patchedTotal(all summary.Machines) string {
	if len(all) <= maxItems {
		return all.Total()
	}
	return all.Total() + "\nAll results: pxrun report " + t.id + t.Flags
}

// patchedRows has a row for each machine if that fits. Otherwise it still names every machine: the most urgent keep their rows,
// and the others share a line for each outcome, if need be without the names of guests.
func patchedRows(all summary.Machines, room int) []string {
	rows := lists.Map(all, summary.Machine.String)
	size := func(lines []string) int { return characters.size(strings.Join(lines, "\n")) }
	if size(rows) <= room {
		return rows
	}
	var urgent []string // The order of the machines makes them a prefix.
	for i := 0; i < len(all) && all[i].NeedsAttention() && all[i].Result != module.PatchNotAttempted; i++ {
		urgent = append(urgent, humanize.Shorten(rows[i], longestRow))
	}
	name := summary.Machine.Name
	if size(slices.Concat(urgent, sharedRows(all[len(urgent):], name))) > room {
		name = summary.Machine.ShortName
	}
	own, spare := 0, room-size(sharedRows(all, name))
	for ; own < len(urgent); own++ {
		if spare -= characters.size(urgent[own]) - characters.size(name(all[own])); spare < 0 {
			break
		}
	}
	return slices.Concat(urgent[:own], sharedRows(all[own:], name))
}

func sharedRows(all summary.Machines, name func(summary.Machine) string) []string {
	return lists.Map(all.ByOutcome(), func(group summary.Machines) string {
		return group.Counts() + ": " + strings.Join(lists.Map(group, name), ", ")
	})
}

// patchedChores are the reboots that patching has left, except those of hosts that have a chore already.
func (t *tracker) patchedChores() []chore {
	due := lists.Filter(t.soFar.summary.Patched(), func(m summary.Machine) bool { return m.NeedsReboot && t.rebootDue[m.Guest] == "" })
	if len(due) == 0 {
		return nil
	}
	return []chore{{"reboot " + due.Names(), "The updates take effect only after a reboot of " + due.Names() + "."}}
}
