// Package forms knows the form of each answer that status and an upgrade read, and finds the answers that have another
// form (ADR 137). A parser therefore never gets output of which it would silently understand nothing.
package forms

import (
	"errors"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/internal/base/unread"
	"github.com/pxrun/pxrun/internal/plan/checks"
)

// The texts that all reports of unread output share.
const (
	Check         = "unread"
	Want          = "output that pxrun understands"
	ReportCommand = unread.ReportCommand
	remedy        = "check whether the output is damaged. Otherwise update pxrun, or report the output: " + unread.ReportCommand
)

// Weight says what depends on an answer.
type Weight int

const (
	// Needed answers feed a check. An admin can make that check by hand, and accept the problem.
	Needed Weight = iota
	// Minor answers are only displayed.
	Minor
	// Essential answers are the facts on which pxrun acts. Their problem cannot be accepted.
	Essential
)

// form describes the output of one program in the answers to some reads.
type form struct {
	// reads are names, separated by spaces. "node/conf" is the read "conf" of the family "node".
	reads   string
	program string
	weight  Weight
	shape   shape
	// hides are the problems that would follow from the missing answer, as prefixes of CHECK:SUBJECT. A check whose
	// entry in the catalogue lists the read need not be named.
	hides string
	// exit is a status besides 0 with which the program prints an answer.
	exit int
	// partial says that the rest of the answer remains usable.
	partial bool
	// optional says that a failure is only a warning, because other checks cover the same risk.
	optional bool
}

type entry struct {
	form
	family   Family
	flawless *memo
}

var byRead = sync.OnceValue(func() map[string][]entry {
	index := map[string][]entry{}
	ofPrograms := slices.Concat(systemForms(), clusterForms(), storageForms(), packageForms(), bootForms())
	ofScripts := slices.Concat(identityForms(), nodeScriptForms(), guestScriptForms(), packageScriptForms(), incidentScriptForms())
	for _, f := range slices.Concat(ofPrograms, ofScripts, recordForms()) {
		for read := range strings.FieldsSeq(f.reads) {
			name := path.Base(read)
			index[name] = append(index[name], entry{f, Family(path.Dir(read)), &memo{}})
		}
	}
	return index
})

// Family distinguishes reads that have the same short name, such as "conf". A read's family and name select its form.
// A read with a unique name needs no family.
type Family string

// The families of reads.
const (
	Node     Family = "node"
	Guests   Family = "guests"
	Ceph     Family = "ceph"
	Packages Family = "packages"
	Archive  Family = "archive"
	Gates    Family = "gates"

	// anyFamily is the result of path.Dir for a name without a family.
	anyFamily Family = "."
)

func (f Family) uses(e entry) bool { return e.family == anyFamily || e.family == f }

// Judge returns an answer without the warnings that would disturb its parser, and the output in it that is not understood.
// It leaves the answer of a failed command to Failure.
func (f Family) Judge(read string, exit int, answer []byte) (clean []byte, found List) {
	for _, e := range byRead()[read] {
		answered := exit == 0 || exit == e.exit
		if !answered || !f.uses(e) || e.shape.isFlawless(e.flawless, answer) {
			continue
		}
		text, unknown := e.shape(string(answer))
		if unknown != "" {
			found = append(found, e.unread(read, unknown))
		} else if len(text) != len(answer) {
			answer = []byte(text)
		}
	}
	return answer, found
}

// Unread is output that is not understood.
type Unread struct {
	*unread.Error
	Read   string
	Weight Weight
	// Partial says that the rest of the answer remains usable.
	Partial bool

	hides string
}

// Subject is the name of the program or file.
func (u Unread) Subject() string {
	program, _, _ := strings.Cut(u.Program, " ")
	return strings.TrimLeft(path.Base(program), "*.")
}

// LooksLikeError reports whether the unknown line has a word that is typical of an error message.
func (u Unread) LooksLikeError() bool { return errorWord.MatchString(u.Line) }

// Saw is the text of a finding.
func (u Unread) Saw() string { return "unread output: " + u.Summary() }

// Remedy tells the user what to do. For essential output, it also says why pxrun cannot go on.
func (u Unread) Remedy() string {
	if u.Failed {
		return "run this command on the node, and fix the cause if it fails or hangs: " + u.Look()
	}
	if u.Weight == Essential {
		return remedy + ". This problem cannot be accepted, because pxrun would have to guess the facts that it acts on"
	}
	return remedy
}

// Look is the command that shows the output.
func (u Unread) Look() string {
	if path.IsAbs(u.Program) {
		return "grep -r . " + u.Program
	}
	return u.Program
}

// Problem names the unread output of a node.
func (u Unread) Problem(node string) checks.Problem {
	p := Problem(node, u.Subject())
	if u.Weight == Essential {
		p.Level = 2
	}
	return p
}

// Problem names unread output that is not essential. An update may have changed the output, so a rollback tolerates it.
func Problem(node, subject string) checks.Problem {
	return checks.Problem{Check: "read", Node: node, Subject: subject, Repairable: true}
}

// List is the unread output of one node.
type List []Unread

// Has reports whether a read is in the list.
func (l List) Has(read string) bool {
	return slices.ContainsFunc(l, func(u Unread) bool { return u.Read == read })
}

// Explains reports whether a problem only follows from the node's unread output.
func (l List) Explains(node string, p checks.Problem) bool {
	if p.Node != node && p.Node != "" {
		return false
	}
	if p.Subject == "unread" && slices.ContainsFunc(checks.EntryFor(p.Check).Reads, l.Has) {
		return true
	}
	matches := func(prefix string) bool { return strings.HasPrefix(p.Check+":"+p.Subject, prefix) }
	return slices.ContainsFunc(l, func(u Unread) bool { return slices.ContainsFunc(strings.Fields(u.hides), matches) })
}

// Err is the error of the first essential output; nil if there is none.
func (l List) Err() error {
	for _, u := range l {
		if u.Weight == Essential {
			return u.Error
		}
	}
	return nil
}

// EssentialUnreadIn returns the unread output that has caused an error. Such output is essential, because its reader has given up.
func EssentialUnreadIn(err error) List {
	if cause, ok := errors.AsType[*unread.Error](err); ok {
		return List{{Error: cause, Weight: Essential}}
	}
	return nil
}

// AcceptableUnreadIn is like EssentialUnreadIn, for a reader that can go on without the output if the user accepts the problem.
func AcceptableUnreadIn(err error) List {
	found := EssentialUnreadIn(err)
	for i := range found {
		found[i].Weight = Needed
	}
	return found
}
