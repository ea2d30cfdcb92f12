package ceph

import (
	"cmp"
	_ "embed"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Each start of the ceph command costs half a second of processor time. So one program asks all questions of a round, through
// the library that the command itself uses. Each answer has its own status: 0, Ceph's error number, 1 without a connection, or
// 124 if it is late.
//
// The answer to a question with a name follows a line "#NAME STATUS". The first question may lack a name. Its answer, error
// and exit status are then those of the ceph command.

//go:embed ask.py
var askProgram string

// askCommand is quoted once, because many scripts are built when pxrun starts.
var askCommand = "/usr/bin/python3 -IB -c " + shellescape.Quote(askProgram) + " "

// Question is a command of the monitors or the manager that changes nothing. Its answer is JSON, but a question about IDs is
// answered by its status. It is sent without a format, because with one, "osd safe-to-destroy" also succeeds if Ceph refuses.
type Question struct {
	Name string `json:"name,omitempty"`
	// Keep is a regular expression. If it is set, only its matches leave the node, one on each line.
	Keep string `json:"keep,omitempty"`

	// Prefix has the command's fixed words. The other fields are its arguments, with the names that Ceph gives them.
	Prefix   string   `json:"prefix"`
	IDs      []string `json:"ids,omitempty"`
	Key      string   `json:"key,omitempty"`
	Contents []string `json:"dumpcontents,omitempty"`
}

// Ask returns a question without arguments.
func Ask(name, prefix string) Question { return Question{Name: name, Prefix: prefix} }

// AskStop asks whether some daemons of one kind may stop together.
func AskStop(name, kind string, ids ...string) Question {
	return Question{Name: name, Prefix: kind + " ok-to-stop", IDs: ids}
}

// StopQuestions ask whether some OSDs and monitors may stop. Their names are "osd" and "mon", followed by suffix.
func StopQuestions(suffix string, osds, mons []string) []Question {
	questions := []Question{AskStop("osd"+suffix, "osd", osds...), AskStop("mon"+suffix, "mon", mons...)}
	return lists.Filter(questions, func(q Question) bool { return len(q.IDs) > 0 })
}

// String has the words of the ceph command.
func (q Question) String() string {
	return strings.Join(lists.Without(slices.Concat([]string{q.Prefix, q.Key}, q.IDs, q.Contents), ""), " ")
}

// Seconds is the usual time limit of a round. Silent monitors are noticed after 10 seconds.
const Seconds = 30

// Script returns the shell command that asks some questions within a time limit.
func Script(seconds int, questions ...Question) string {
	words := []string{strconv.Itoa(seconds)}
	for _, q := range questions {
		text, _ := json.Marshal(q) //nolint:errchkjson // it has only strings
		words = append(words, string(text))
	}
	return askCommand + shellescape.QuoteCommand(words)
}

// Query returns the command that asks some questions. Its exit status is Elsewhere on a node that cannot ask.
func Query(questions ...Question) transport.Command { return QueryWithin(Seconds, questions...) }

// QueryWithin is Query with another time limit, of at most Seconds.
func QueryWithin(seconds int, questions ...Question) transport.Command {
	title := fmt.Sprintf("# ask Ceph %q\n", questions)
	return transport.Command{Script: title + IfAble + Script(seconds, questions...), Timeout: time.Minute}
}

// Read is Script as a read of a frame. guard is shell text that may end it first.
func Read(name string, seconds int, guard string, questions ...Question) frame.Read {
	const margin = 5 // for the start of the program on a busy node
	return frame.Read{Name: name, Seconds: seconds + margin, Command: "sh -c " + shellescape.Quote(guard+Script(seconds, questions...))}
}

// Answers are the answers to questions, by name.
type Answers map[string]frame.Answer

// ParseAnswers reads the output of Script.
func ParseAnswers(text string) Answers {
	answers := Answers{}
	for part := range strings.SplitSeq("\n"+text, "\n#") {
		head, body, _ := strings.Cut(part, "\n")
		name, status, _ := strings.Cut(head, " ")
		rc, _ := strconv.Atoi(status) // the unnamed answer has none
		answers[name] = frame.Answer{Text: []byte(body), RC: rc}
	}
	return answers
}

// Text is an answer, or its error.
func (a Answers) Text(name string) string { return strings.TrimSpace(string(a[name].Text)) }

// Failure says why Ceph has refused a question, or why it has no answer; "" if it has one.
func (a Answers) Failure(name string) string {
	switch answer, found := a[name]; {
	case !found:
		return "the answer is missing"
	case answer.RC != 0:
		return cmp.Or(a.Text(name), fmt.Sprint("exit ", answer.RC))
	}
	return ""
}

// RefusesStop reports whether the reason of a failed ok-to-stop is Ceph's "no". Any other failure is no answer.
func RefusesStop(reason string) bool { return stopRefusal.MatchString(reason) }

var stopRefusal = lazy.Compile(`EBUSY|EAGAIN`)

// UnansweredRemedy is the advice for an ok-to-stop without an answer.
const UnansweredRemedy = "check the load of the nodes and that a Ceph manager is active, then try again"

// Program starts the ceph command for a change, which a person can then read and repeat. It would hang for minutes without a quorum.
const Program = "timeout -k 2 45 ceph --connect-timeout 10"

// SilenceRemedy is the way on where no monitor answers. pxrun does not choose: monitors that are down look much like
// monitors that are gone.
const SilenceRemedy = "start the Ceph monitors, or check the load of their nodes. If Ceph is no longer used and has no OSDs or storages, " +
	"run this on one node: mv /etc/pve/ceph.conf /root/ceph.conf.abandoned"

// Elsewhere is the exit status of IfAble.
const Elsewhere = 3

// IfAble ends a script on a node that cannot ask the cluster's Ceph. One that only computes has no
// /etc/ceph/ceph.conf, or a file for another Ceph.
const IfAble = frame.Reappears + `[ -e /etc/ceph/ceph.conf ] || { [ -L /etc/ceph/ceph.conf ] && reappears /etc/pve/ceph.conf; } || exit 3
[ -L /etc/ceph/ceph.conf ] || ls -d /var/lib/ceph/mon/ceph-* >/dev/null 2>&1 || exit 3
`

// Tries is how many nodes may wait for the monitors in vain before Ceph counts as silent. The first may be cut off.
const Tries = 2
