package incident

import (
	_ "embed"
	"fmt"
	"slices"
	"strings"
	"sync"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/shellfile"
	"github.com/pxrun/pxrun/internal/pve/frame"
)

// This file says which entries of a node's journal are read. Each kind of event has its own search, so that a flood
// of one kind hides no other. One pattern for all kinds would also be much slower.

const (
	journalLines = 2000
	fromKernel   = "_TRANSPORT=kernel"
	// harmless names the selection that has no incident, and whose floods can be too long to read.
	harmless = "i_corrected"
	// anyPrefix anchors a text that follows the name of a driver or device. Without an anchor, journalctl tries every
	// alternative at every position. The prefix ends early in the KEY=VALUE lines of AppArmor and the firewall.
	anyPrefix = `^[^=]*?`
)

// selection is a part of the journal: the entries that have one of the fields, and whose text matches the pattern.
type selection struct {
	name    string   // of its read
	fields  []string // each is NAME=VALUE
	pattern *lazy.Regexp
}

var selections = sync.OnceValue(func() []selection {
	of := func(name, pattern string, fields ...string) selection {
		return selection{name: name, fields: fields, pattern: lazy.Compile(pattern)}
	}
	return []selection{
		{name: "i_boots", fields: []string{"MESSAGE_ID=" + journalStarted, "MESSAGE_ID=" + shutdownBegins}},
		of("i_units", `^(`+daemons+`|pve-container|[0-9]+)[@.]`, "MESSAGE_ID="+unitFailed),
		of("i_containers", `pve-container@`, "MESSAGE_ID="+unitStarted, "MESSAGE_ID="+unitEnded),
		of("i_ends", vmEnded+"|"+tapAbandoned, "SYSLOG_IDENTIFIER=qmeventd", fromKernel),
		of("i_kernel", anyPrefix+"(?:"+oops+"|"+segfault+"|"+memberFailed+")", fromKernel),
		of("i_nics", nicHangs, fromKernel),
		of("i_iommu", anyOf(iommuMessages, anyDisk), fromKernel),
		of("i_hardware", anyOf(hardwareMessages, anyDisk), fromKernel),
		of("i_controllers", anyOf(deviceMessages, anyDisk)+"|"+hostAdded+"|"+diskAdded, fromKernel),
		of("i_requests", anyOf(slices.Concat(requestMessages, poolMessages), otherDisks), fromKernel),
		of("i_noise", anyOf(requestMessages, virtualDisks)+"|"+oopsPlace, fromKernel),
		of(harmless, anyOf(correctedMessages, anyDisk), fromKernel),
	}
})

//go:embed journal_flood.awk
var floodFilter string

// journalReads returns the reads of some parts of the journal from a time on, which is a shell word for --since.
// A flood of harmless messages must not hide an older fault. With newestOnly it may: that suits a new baseline, which
// then only excuses less, and spares it a whole day of the flood.
func journalReads(parts []selection, from string, newestOnly bool) []frame.Read {
	return lists.Map(parts, func(s selection) frame.Read {
		search := "-q --no-pager -r --since " + from + " -o json " +
			"--output-fields=MESSAGE,MESSAGE_ID,_TRANSPORT,SYSLOG_IDENTIFIER,_CMDLINE,UNIT,UNIT_RESULT "
		if s.pattern != nil {
			search += "-g " + shellescape.Quote(s.pattern.String()) + " "
		}
		search += strings.Join(s.fields, " + ")
		if newestOnly || s.name == harmless {
			return shell(s.name, fmt.Sprintf("exec journalctl -n %d %s", journalLines, search))
		}
		filter := fmt.Sprintf("awk -v lines=%d %s", journalLines, shellescape.Quote(shellfile.Fill(floodFilter)))
		return shell(s.name, "{ journalctl "+search+` 2>&1; echo "exit $?"; } | `+filter)
	})
}
