package incident

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strconv"
	"time"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// oneEvent is how far apart the lines of one event may be.
const oneEvent = 3 * time.Second

// bootErrorsWithin is how long after a boot a node still scans its disks and connects its storages.
const bootErrorsWithin = 5 * time.Minute

// atBoot begins the trouble of an error that a device has logged while its node booted.
const atBoot = "at-boot:"

func (s search) oldFault(c candidate) bool {
	if c.Kind == StorageError {
		return s.mark.hasDiskFault("", c)
	}
	if len(c.Former) > 0 && len(s.newLosses(c.Incident)) == 0 {
		return true
	}
	_, detailed := s.mark.Faults[c.trouble]
	logReplaced := c.Kind == Backup && c.fault == ""
	if detailed && !logReplaced {
		return s.mark.hasFault(c.trouble, c.fault)
	}
	// A state's name identifies its fault. An older mark knows only subjects, and a kernel fault has no subject.
	return c.Kind != Kernel && slices.Contains(s.mark.Known, c.trouble)
}

func (s search) everyBoot(c candidate) bool {
	return c.entry.sinceBoot() < bootErrorsWithin && s.mark.hasDiskFault(atBoot, c)
}

// newLosses are the lost parts of a state that the mark does not know.
func (s search) newLosses(i Incident) []string {
	return lists.Without(i.Former, s.mark.Known...)
}

func (m Baseline) hasFault(trouble, fault string) bool {
	return slices.Contains(m.Faults[trouble], digest(fault))
}

// hasDiskFault also tries the kernel's name, under which a mark keeps a device that it could not identify.
func (m Baseline) hasDiskFault(prefix string, c candidate) bool {
	return m.hasFault(prefix+c.trouble, c.fault) || m.hasFault(prefix+c.series(), c.fault)
}

// fingerprints makes Mark.Faults.
func fingerprints(faults []candidate) map[string][]string {
	all := map[string][]string{}
	for _, c := range faults {
		all[c.trouble] = lists.SortedSet(append(all[c.trouble], digest(c.fault)))
	}
	return all
}

func digest(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:6])
}

// loggedFaults are the faults in the journals that excuse their own repetition.
func (s search) loggedFaults() []candidate {
	all := chronic(s.withoutRolledBack(s.recent()))
	for _, n := range s.nodes {
		logged := slices.Concat(n.bootErrors, n.journal)
		hardware := s.hardwareErrors(n, logged)
		// A guest's driver causes the same error after each start of its VM, which may be rare.
		all = append(all, lists.Filter(hardware, candidate.ofGuestDevice)...)
		for _, c := range s.undismissed(slices.Concat(s.storageErrors(n, logged), hardware)) {
			if c.entry.sinceBoot() < bootErrorsWithin {
				c.trouble = atBoot + c.trouble
				all = append(all, c)
			}
		}
	}
	return all
}

// withoutRolledBack omits the faults of an update that has been rolled back. They must not excuse the next bad update.
func (s search) withoutRolledBack(faults []candidate) []candidate {
	return lists.Filter(faults, func(c candidate) bool {
		n, _ := s.node(c.Node)
		return !n.hadRolledBackUpdate(c.At)
	})
}

// chronic are the faults that have come more than once. What has happened once excuses nothing.
func chronic(events []candidate) (repeated []candidate) {
	first := map[[2]string]candidate{}
	for _, c := range events {
		key := [2]string{c.trouble, c.fault}
		earlier, again := first[key]
		switch {
		case !again:
			first[key] = c
		case !c.continues(earlier):
			repeated = append(repeated, c)
		}
	}
	return repeated
}

var stuckFor = lazy.Compile(`(?:stuck for|blocked for more than) ([0-9]+) ?s`)

// continues reports whether two lines describe one event. The kernel repeats a lockup's message while it lasts.
func (c candidate) continues(earlier candidate) bool {
	lasted := oneEvent
	if m := stuckFor.FindStringSubmatch(c.entry.Text); m != nil {
		seconds, _ := strconv.Atoi(m[1]) // it has only digits
		lasted = time.Duration(seconds) * time.Second
	}
	return c.At.Sub(earlier.At).Abs() <= lasted
}

// withFaults completes a mark of an older version from the day before it, which Look has read for that purpose.
func (s search) withFaults() search {
	if s.mark.Faults != nil {
		return s
	}
	past := search{Reading: s.Reading, mark: Baseline{Nodes: s.mark.Nodes}}
	past.nodes = lists.Map(s.nodes, func(n node) node {
		then := n.asOf(s.mark.Nodes[n.host].At)
		n.journal = then.journal
		n.bootErrors = then.bootErrors
		return n
	})
	s.mark.Faults = fingerprints(past.loggedFaults())
	s.nodes = lists.Map(s.nodes, func(n node) node {
		from := s.mark.Nodes[n.host].At.Add(-endsWithin)
		n.journal = lists.Filter(n.journal, func(e entry) bool { return !e.at().Before(from) })
		return n
	})
	return s
}

var (
	// A word of a message. An error code or a name stays together with the word that introduces it.
	messageWord = lazy.Compile(`\b(?:code|err|errno|error|signal|status)[ =]-?[0-9]+|\b(?:storage|bridge|pool) '[^']*'|[\w-]+`)
	numberWord  = lazy.Compile(`^[\w-]*[0-9][\w-]*$`)
)

// gist removes from an error message what differs between two tries: times, IDs, addresses and the names of nodes.
func (r Reading) gist(message string) string {
	return messageWord.ReplaceAllStringFunc(message, func(word string) string {
		isNode := slices.ContainsFunc(r.nodes, func(n node) bool { return word == n.host || word == n.hostname })
		if isNode || numberWord.MatchString(word) {
			return "N"
		}
		return word
	})
}
