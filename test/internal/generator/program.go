// Package generator draws small programs for three hosts, and writes each as a pxrun runbook and as an Ansible playbook.
// The tasks of a program share a few paths, so their order matters, and every command appends to its host's action log.
package generator

import (
	"cmp"
	"slices"
	"strings"
)

// Hosts are the names of the hosts, in the order of the inventory.
var Hosts = []string{"h1", "h2", "h3"}

// Program is a list of tasks, the selection that it runs with, and the state that it starts from.
type Program struct {
	Tasks                 []*Task
	Tags, SkipTags, Limit []string
	// Setup has a shell script for each host, which creates its initial state.
	Setup map[string]string

	groups []*group
	locals []local
	// factsOf is the host whose facts the other hosts read, if there is one.
	factsOf string
}

// Kind is what a task does.
type Kind int

// The kinds of tasks.
const (
	Content   Kind = iota // Path is a file with Text, and with Mode if that is set
	Touch                 // Path is a file with Mode
	Directory             // Path is a directory with Mode
	Absent                // Path does not exist
	Line                  // Path has the line Text, in place of the one that Match finds
	NoLine                // Path lacks the line Text
	Command               // the shell runs Text, if Guard allows it
	Read                  // the shell runs Text, which changes nothing
	Assert                // the condition Text holds
	Replace               // Path has Text in place of everything that Match finds
	Tree                  // Path has the files of the folder Text of Sources, with Mode if that is set
	NoTree                // Path does not exist, whatever it contained
	Account               // the system account exists
	Debug                 // Text is printed
	Copy                  // Path has the content of the host's file Text, and Mode
	Package               // the package in PackageFile is installed
)

// Module is the name of pxrun's module for the kind.
func (k Kind) Module() string {
	switch k {
	case Account:
		return "account"
	case Package:
		return "package"
	case Debug:
		return "debug"
	case Line, NoLine, Replace:
		return "line"
	case Command, Read:
		return "command"
	case Assert:
		return "assert"
	default:
		return "file"
	}
}

// The values of Task.OnFailure.
const (
	Stop      = "stop"
	Continue  = "continue"
	KeepGoing = "keep_going"
	Ignore    = "ignore"
)

// ScriptWord is the word that every script logs.
const ScriptWord = "judged"

// account is the desired state of the system account.
type account struct {
	uid        int
	home       string
	createHome bool
	appends    bool
	groups     []string
}

// Task is one task. Fields that do not apply to its kind are empty.
type Task struct {
	Name        string
	Kind        Kind
	Path, Text  Expr
	Mode, Match string
	InsertAfter string
	account     account
	// keeps leaves an existing file as it is.
	keeps bool
	// owner makes a Directory recursive. user runs a Command.
	owner, user string
	// Script makes a Command use the script module.
	Script                  bool
	FailedWhen, ChangedWhen Expr
	// Create lets a Line create its file.
	Create bool
	// Guard is creates, removes, unless or only_if, and GuardArg is its path or shell text.
	Guard    string
	GuardArg Expr
	// Tests marks a Read that may exit with 1.
	Tests bool
	// lists marks a Read that prints several lines.
	lists bool

	When, Loop  Expr
	Items       []string // of a Loop over a literal list
	Hosts, Tags []string
	Delegate    string
	Once        bool
	// Block names the rolling block. The tasks of a block are adjacent.
	Block     string
	OnFailure string
	// places are around the task, from the outermost one.
	places []place

	// FailsOn is the host for which a command always fails. In a loop it fails for one item.
	FailsOn string
	// MayFail marks a task that fails in some states. A task without it never fails.
	MayFail bool
	// LeavesGuardOpen marks a command that does not satisfy its own guard.
	LeavesGuardOpen bool
}

// toPeer is the Delegate of a task that each host delegates to a different host.
const toPeer = "peer"

// RunsOn is the host that does a task's work for a host.
func (t *Task) RunsOn(host string) string {
	if t.Delegate == toPeer {
		return peerOf[host]
	}
	return cmp.Or(t.Delegate, host)
}

func (t *Task) delegate() Expr {
	if t.Delegate == toPeer {
		return inText(peer)
	}
	return both(t.Delegate)
}

// Flags are the command-line flags of the selection. pxrun and ansible-playbook spell them alike.
func (p *Program) Flags() []string {
	var flags []string
	add := func(flag string, values []string) {
		if len(values) > 0 {
			flags = append(flags, flag, strings.Join(values, ","))
		}
	}
	add("--tags", p.Tags)
	add("--skip-tags", p.SkipTags)
	add("--limit", p.Limit)
	return flags
}

// Task finds the task of a step's path. It is nil if there is none.
func (p *Program) Task(step string) *Task {
	name := step[strings.LastIndex(step, "/")+1:]
	if i := slices.IndexFunc(p.Tasks, func(t *Task) bool { return t.Name == name }); i >= 0 {
		return p.Tasks[i]
	}
	return nil
}

// BuildsOn reports whether a task uses the result of another one, directly or through further tasks.
func (p *Program) BuildsOn(t, source *Task) bool {
	expressions := t.When.HCL + t.Loop.HCL + t.Text.HCL + t.GuardArg.HCL
	for _, in := range t.places {
		expressions += in.when.HCL + in.loop.HCL
	}
	expressions = p.withDefinitions(expressions)
	mentions := func(name string) bool { return strings.Contains(expressions, "task."+name+".") }
	return slices.ContainsFunc(p.Tasks, func(used *Task) bool {
		isUsed := mentions(used.Name) || slices.ContainsFunc(used.places, func(in place) bool { return mentions(in.name) })
		return isUsed && (used == source || p.BuildsOn(used, source))
	})
}

// withDefinitions appends the values of the locals and arguments that HCL uses, directly or not.
func (p *Program) withDefinitions(hcl string) string {
	for _, l := range slices.Backward(p.locals) {
		if strings.Contains(hcl, l.name) {
			hcl += l.value.HCL
		}
	}
	for _, g := range slices.Backward(p.groups) {
		if strings.Contains(hcl, argumentName(g)) {
			hcl += g.argument.HCL
		}
	}
	return hcl
}

// selects reports whether the tags of the selection let a task run.
func (p *Program) selects(t *Task) bool {
	has := t.hasTag
	switch {
	case slices.ContainsFunc(p.SkipTags, has):
		return false
	case has("always"), slices.ContainsFunc(p.Tags, has):
		return true
	}
	return len(p.Tags) == 0 && !has("never")
}

// sections splits the tasks where a rolling block begins or ends.
func (p *Program) sections() [][]*Task {
	var all [][]*Task
	for i, t := range p.Tasks {
		if i == 0 || t.Block != p.Tasks[i-1].Block {
			all = append(all, nil)
		}
		all[len(all)-1] = append(all[len(all)-1], t)
	}
	return all
}
