package incident

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/frame"
)

// This file says which entries of a node's journal are read. Each kind of event has its own search, so that a flood
// of one kind hides no other. One pattern for all kinds would also be much slower.

const (
	journalLines = 2000
	fromKernel   = "_TRANSPORT=kernel"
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
		of("i_noise", anyOf(slices.Concat(requestMessages, correctedMessages), virtualDisks)+"|"+oopsPlace, fromKernel),
	}
})

// journalReads returns the reads of some parts of the journal from a time on, which is a shell word for --since.
func journalReads(parts []selection, from string) []frame.Read {
	return lists.Map(parts, func(s selection) frame.Read {
		script := fmt.Sprintf("exec journalctl -q --no-pager -r -n %d --since %s -o json ", journalLines, from) +
			"--output-fields=MESSAGE,MESSAGE_ID,_TRANSPORT,SYSLOG_IDENTIFIER,_CMDLINE,UNIT,UNIT_RESULT "
		if s.pattern != nil {
			script += "-g " + shellescape.Quote(s.pattern.String()) + " "
		}
		return shell(s.name, script+strings.Join(s.fields, " + "))
	})
}
